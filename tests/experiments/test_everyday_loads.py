"""Tests how the benchmark selects and runs the everyday loads, and how it counts their records."""

import json
import os
from types import SimpleNamespace

import pytest
from harness.brokers.broker import PROJECT
from harness.protocol.peer import batch_of

from bench import report
from bench.__main__ import DEFAULT, main
from bench.acls.bindings import all_acls
from bench.catalogue import select
from bench.cluster.comparison import ClusterComparison
from bench.comparison import settings_for
from bench.contestants import contestants
from bench.everyday import all_loads
from bench.everyday.calm import Pipeline
from bench.everyday.clients import FranzGo, Librdkafka
from bench.everyday.load import Load, cold_notices, figures_of, runnable
from bench.everyday.rounds import LoadFailed, Outcome, records_per_batch, running
from bench.main_suites import compare, selected
from bench.neighbours.comparison import SlowDiskComparison
from bench.page import Section, comparison_page
from bench.price import flush_time_ms, price_table
from minikafka.experiments.answer import Bars
from minikafka.experiments.lab.meters import Usage
from minikafka.experiments.report.page import Notice
from minikafka.experiments.table import Table
from minikafka.server.settings.broker import BrokerSettings


def names(scenarios):
    return [each.name for each in scenarios]


def test_only_selects_loads_by_prefix_or_by_group_name():
    loads, others = selected(select(["orders", "start"]))
    assert names(loads) == ["orders-plain", "orders-lz4", "orders-rf3"]
    assert names(others) == ["start"]
    loads, others = selected(select(["everyday"]))
    assert (names(loads), others) == (names(all_loads()), [])


@pytest.mark.parametrize(("only", "pair_count"), [(DEFAULT, 6), (["slow"], 2)])
def test_each_main_load_runs_with_both_defaults(only, pair_count):
    loads = {each.name: each for each in selected(select(only))[0]}
    pairs = [(each, loads[each.unflushed]) for each in loads.values() if each.flushes]
    assert len(pairs) == pair_count
    for flushed, unflushed in pairs:
        assert (flushed.client, flushed.node_count) == (unflushed.client, unflushed.node_count)
        assert settings_for([flushed], {}) == {"log.flush.interval.messages": "1"}
        settings = BrokerSettings.parse(settings_for([unflushed], {}))
        assert settings.log_flush_interval_messages == 2**63 - 1


def test_the_price_compares_our_default_with_kafkas(tmp_path):
    flushed = SimpleNamespace(name="flushed", figures=all_loads()[0].figures[:1])
    results = {
        "flushed": {"minikafka": [{"cpu_us": 30, "flush_ms": 2}], "Apache Kafka": [{"cpu_us": 90}]},
        "plain": {"minikafka": [{"cpu_us": 10}], "Apache Kafka": [{"cpu_us": 20}]},
    }
    (row,) = price_table([(flushed, "plain")], results).rows
    assert list(row.values()) == ["plain", "broker CPU", "µs/record", "30", "20", "1.5", "90", "2"]
    assert price_table([(flushed, "not run")], results) is None
    assert flush_time_ms(tmp_path) > 0
    assert not list(tmp_path.iterdir())


def test_tls_loads_run_only_when_selected():
    loads, others = selected(select(["tls"]))
    assert (names(loads), others) == (["tls-orders", "tls-services", "tls-bulk"], [])
    assert not set(names(loads)) & set(names(selected(select(DEFAULT))[0]))


def test_only_the_suite_slow_gets_slow_disks():
    kinds = {}
    run = SimpleNamespace(
        measure=lambda kind, loads: kinds.update(dict.fromkeys(names(loads), kind))
    )
    compare(run, *selected(select(["slow", "services"])))
    assert kinds == {
        "services": ClusterComparison,
        "slow-flushed-orders": SlowDiskComparison,
        "slow-orders": SlowDiskComparison,
        "slow-flushed-services": SlowDiskComparison,
        "slow-services": SlowDiskComparison,
    }


def test_the_suite_slow_never_falls_back_to_the_ordinary_disk(monkeypatch, tmp_path, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert main(["--only=slow", "--reference=none"]) == 1
    assert capsys.readouterr().err.startswith("Skipping the suite slow because the slow disk needs")


def test_calm_loads_run_by_default_and_show_cpu_and_latency():
    loads, _ = selected(select(["calm"]))
    assert names(loads) == [
        "calm-flushed-plain",
        "calm-plain",
        "calm-lz4",
        "calm-flushed-rf3",
        "calm-rf3",
        "calm-transactions",
    ]
    assert set(names(loads)) < set(names(selected(select(DEFAULT))[0]))
    for load in loads:
        assert {"cpu_us", "p50_ms", "p99_ms"} <= {figure.key for figure in load.figures}


@pytest.mark.parametrize(
    ("busy_cores", "cell", "state", "label"),
    [
        (2.0, "25%, 50%", "calm", "orders"),
        (2.2, "25%, 55% not calm", "not calm", "orders"),
        (3.0, "25%, 75% saturated", "saturated", "orders (saturated)"),
    ],
)
def test_report_marks_the_implementation_that_saturated_the_machine(
    tmp_path, monkeypatch, busy_cores, cell, state, label
):
    def round_with(cores):
        usage = Usage(5.0, 0.0, 1.0, compiling_s=0.0, machine_cpu_s=5.0 * cores)
        return figures_of(Outcome(usage, 10, 10)) | {"records_per_batch": 1}

    monkeypatch.setattr(os, "cpu_count", lambda: 4)
    monkeypatch.setattr(report, "RESULTS", tmp_path)
    loads = [Load("orders", FranzGo(1, 1, records_per_s=2))]
    # One disturbed round does not cause a mark.
    own = [round_with(1), round_with(4), round_with(1)]
    results = {"orders": {"other": [round_with(busy_cores)] * 3, "own": own}}
    columns = ["own", "other"]

    page = comparison_page([Section("Loads", "", loads)], results, columns, "", None, [])
    (table,) = (block for block in page.blocks if isinstance(block, Table))
    assert table.rows[0]["machine busy"] == cell
    charts = [block for block in page.blocks if isinstance(block, Bars)]
    assert {row["scenario"] for chart in charts for row in chart.table.rows} == {label}
    saved = json.loads(report.write_json(loads, results, columns, None).read_text())
    assert saved["scenarios"]["orders"]["machine"] == {
        "own": {"busy_share": 0.25, "state": "calm"},
        "other": {"busy_share": busy_cores / 4, "state": state},
    }


def test_acl_benchmark_defines_1000_distinct_acls():
    assert len(set(map(repr, all_acls()))) == len(all_acls()) == 1_000


def test_franz_go_loads_are_skipped_with_a_message_if_go_is_missing(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    go = FranzGo(1, 0, records=1)
    loads, skipped = runnable([Load("a", go), Load("b", Librdkafka(1)), Load("c", go)])
    assert names(loads) == ["b"]
    (message,) = skipped
    assert message.startswith("Skipping a, c because franz-go cannot be built: Go ")
    assert message.endswith("there is no go on PATH.")


@pytest.mark.parametrize(
    ("stored", "unread", "surplus"), [(9, 0, 0), (11, 0, 0), (10, 1, 0), (10, 0, 1), (10, 1, 1)]
)
def test_mismatched_record_counts_fail_the_run(stored, unread, surplus):
    with pytest.raises(LoadFailed, match=f"10 records were acknowledged and {stored} stored"):
        Outcome(Usage(0, 0, 0), 10, 8, unread, surplus).verify(stored)


def test_client_failure_reports_exit_status_and_stderr():
    with (
        running(["sh", "-c", "echo no broker >&2; exit 3"]) as program,
        pytest.raises(LoadFailed, match="exited with status 3: no broker"),
    ):
        program.line_with("begin")


def test_cpu_per_record_counts_measured_records_and_excludes_jit_time():
    usage = Usage(elapsed_s=4.0, client_cpu_s=0.0, broker_cpu_s=3.0, compiling_s=1.0)
    figures = figures_of(Outcome(usage, acknowledged=1_200_000, measured=1_000_000))
    assert (figures["cpu_us"], figures["records_per_s"]) == (2.0, 250_000)


def test_batch_size_counts_only_the_batches_of_the_round(tmp_path):
    def stored(offset, count):
        return offset.to_bytes(8) + bytes(batch_of(*[b"order"] * count))[8:]

    for index, batches in enumerate([stored(0, 9) + stored(9, 2), stored(0, 4), b""]):
        (tmp_path / f"orders-{index}").mkdir()
        (tmp_path / f"orders-{index}" / "0.log").write_bytes(batches)
    assert records_per_batch(tmp_path, {"orders": [9, 0, 0]}) == 3
    assert records_per_batch(tmp_path, {"orders": [11, 4, 0]}) == 0


def test_transactional_load_finds_a_stored_duplicate_that_no_consumer_has_read(tmp_path):
    for topic, count in (("input", 3), ("output", 4)):
        (tmp_path / f"{topic}-0").mkdir()
        (tmp_path / f"{topic}-0" / "0.log").write_bytes(batch_of(*[b"order"] * count))
    cluster = SimpleNamespace(nodes=[SimpleNamespace(log_dir=tmp_path)])
    load = Pipeline("loop", FranzGo(1, 1), None, warm_up_at_most_s=0)
    with pytest.raises(LoadFailed, match="3 records were acknowledged and 4 stored"):
        load._verify(cluster, {"input": [0], "output": [0]}, Outcome(Usage(0, 0, 0), 3, 3))


def test_cold_jvm_causes_a_warning():
    loads = [Load(name, Librdkafka(1)) for name in ("cold", "warm")]
    shares = {"cold": 0.3, "warm": 0.02}
    results = {name: {"jvm": [{"compiling_share": share}]} for name, share in shares.items()}
    (notice,) = cold_notices(loads, results)
    assert "compilation in cold (30%)." in notice
    assert cold_notices(loads[1:], results) == []


class LoadRecordingCheckouts(Load):
    """A load that also records the directory from which each broker imports minikafka."""

    def finish(self, cluster):
        self.checkouts.append(cluster.nodes[0].packages.resolve())


@pytest.mark.weekly
def test_load_runs_on_both_checkouts_and_appears_in_the_report(tmp_path):
    checkout = tmp_path / "older"
    checkout.mkdir()
    (checkout / "minikafka").symlink_to(PROJECT / "minikafka")
    load = LoadRecordingCheckouts("bulk", Librdkafka(records=2_000))
    load.checkouts = []
    competing = contestants(None, None, checkout)
    comparison = ClusterComparison(competing, 1, tmp_path)
    comparison.run([load])
    assert load.checkouts == [PROJECT.resolve(), checkout.resolve()]

    sections = [Section("Loads", "", [load])]
    page = comparison_page(sections, comparison.results, list(competing), "", None, ["No Go."])
    assert Notice("No Go.") in page.blocks
    (table,) = (block for block in page.blocks if isinstance(block, Table))
    assert [row["figure"] for row in table.rows] == ["broker CPU", "mean batch size", "throughput"]
