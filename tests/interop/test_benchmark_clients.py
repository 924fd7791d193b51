"""The benchmark's client programs and its use of Kafka's perf test account for every record."""

import subprocess
from pathlib import Path

import pytest
from harness.brokers.broker import target

from bench.acls.comparison import WITH_ACLS, AclComparison
from bench.cluster.comparison import ClusterComparison
from bench.contestants import Contestant
from bench.everyday.clients import GO_SOURCES, FranzGo, PerfTest, PythonClients
from bench.everyday.load import Load
from bench.everyday.rounds import LoadFailed
from bench.everyday.secured import TlsComparison


@pytest.mark.parametrize(
    "load",
    [
        Load("groups", FranzGo(4, 4, records_per_s=500, seconds=0.3), topic_count=2),
        Load("confluent", PythonClients("confluent_kafka", 1, 2, 2, 200, seconds=0.3)),
        Load("aiokafka", PythonClients("aiokafka", 1, 2, 2, 200, seconds=0.3)),
        Load("import", FranzGo(1, 0, records=100_000, timestamp_step_ms=1, tailers=1)),
        Load("perf-test", PerfTest(records=20_000, record_bytes=1024)),
    ],
    ids=lambda load: load.name,
)
def test_a_small_load_gives_all_its_figures(load: Load, tmp_path: Path) -> None:
    """The measured round follows a warm-up on the same broker, and must not count its records."""
    assert load.client.install() is None
    load.warm_up_at_most_s = 0
    comparison = ClusterComparison({"broker": Contestant(target())}, 1, tmp_path)
    comparison.run([load])
    (figures,) = comparison.results[load.name]["broker"]
    assert all(figures[figure.key] > 0 for figure in load.figures)


def small_load(name: str) -> Load:
    load = Load(name, FranzGo(2, 2, records_per_s=500, seconds=0.2), warm_up_at_most_s=0)
    assert load.client.install() is None
    return load


def test_a_load_runs_through_a_listener_with_tls(tmp_path: Path) -> None:
    comparison = TlsComparison({"broker": Contestant(target())}, 1, tmp_path)
    comparison.run([small_load("tls-groups")])
    (figures,) = comparison.results["tls-groups"]["broker"]
    assert figures["cpu_us"] > 0


def test_the_clients_of_a_load_may_do_only_what_their_acls_allow(tmp_path: Path) -> None:
    comparison = AclComparison({WITH_ACLS: Contestant(target())}, 1, tmp_path)
    with pytest.raises(LoadFailed, match=r"(?s)^billing-bulk on .*TOPIC_AUTHORIZATION_FAILED"):
        comparison.run([small_load("acls-groups"), Load("billing-bulk", FranzGo(1, 0, records=1))])
    assert len(comparison.results["acls-groups"][WITH_ACLS]) == 1


def test_the_go_program_notices_lost_and_repeated_records() -> None:
    subprocess.run(["go", "test", "."], cwd=GO_SOURCES, check=True)
