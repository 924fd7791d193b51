"""The benchmark's client programs and its use of Kafka's perf test account for every record."""

import shutil
import subprocess
from collections import Counter
from pathlib import Path

import pytest
from harness.brokers.broker import target
from harness.brokers.cluster import RunningCluster

from bench.acls.comparison import WITH_ACLS, AclComparison
from bench.cluster.comparison import ClusterComparison
from bench.contestants import Contestant
from bench.everyday import clients
from bench.everyday.calm import Pipeline
from bench.everyday.clients import GO_SOURCES, FranzGo, PerfTest, PythonClients
from bench.everyday.load import Load
from bench.everyday.rounds import LoadFailed
from bench.everyday.secured import TlsComparison
from minikafka.records.batch import walk
from minikafka.records.compression import Codec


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


class LoadCountingCodecs(Load):
    codecs: Counter[int]

    def finish(self, cluster: RunningCluster) -> None:
        segments = cluster.nodes[0].log_dir.glob(f"{self.name}-*/*.log")
        batches = (each for path in segments for _, each in walk(memoryview(path.read_bytes())))
        self.codecs = Counter(each.codec for each in batches)


def test_confluent_kafka_really_compresses_most_small_batches(tmp_path: Path) -> None:
    client = PythonClients("confluent_kafka", 4, 1, records_per_s=300, seconds=0.3, lz4=True)
    load = LoadCountingCodecs("lz4", client, warm_up_at_most_s=0)
    ClusterComparison({"broker": Contestant(target())}, 1, tmp_path).run([load])
    assert load.codecs[Codec.LZ4] > load.codecs.total() * 0.8


def run_pipeline(directory: Path) -> dict[str, float]:
    client = FranzGo(1, 1, records_per_s=100, seconds=0.5, transaction_ms=50)
    assert client.install() is None
    comparison = ClusterComparison({"broker": Contestant(target())}, 1, directory)
    comparison.run([Pipeline("loop", client, None, warm_up_at_most_s=0)])
    return comparison.results["loop"]["broker"][0]


def test_the_transactional_loop_passes_its_check_and_counts_its_commits(tmp_path: Path) -> None:
    figures = run_pipeline(tmp_path)
    assert figures["p50_ms"] > 0
    assert figures["transactions_per_s"] > 0


@pytest.mark.parametrize(
    ("first_records", "lost_count", "message"),
    [
        ("append(records, records[0])", 0, "0 were never read, and 1 were duplicated"),
        ("records[1:]", 1, "1 were never read, and 0 were duplicated"),
        # The logs have the right size, so only the consumer can notice this.
        ("append(records[1:], &kgo.Record{})", 1, "1 were never read, and 1 were duplicated"),
    ],
    ids=["duplicate", "loss", "replacement"],
)
def test_a_bug_in_the_transactional_loop_fails_the_load(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    first_records: str,
    lost_count: int,
    message: str,
) -> None:
    sources = shutil.copytree(GO_SOURCES, tmp_path / "franz")

    def plant(file: str, old: str, new: str) -> None:
        text = (sources / file).read_text()
        assert text.count(old) == 1
        (sources / file).write_text(text.replace(old, new))

    bug = f"p.once.Do(func() {{ records = {first_records} }}); p.forward(records)"
    plant("processor.go", "type processor struct {", "type processor struct { once sync.Once")
    plant("processor.go", "p.forward(records)", bug)
    # The program would otherwise wait a minute for the lost record.
    plant("ledger.go", "l.unread() == 0", f"l.unread() == {lost_count}")
    monkeypatch.setattr(clients, "GO_SOURCES", sources)
    monkeypatch.setattr(clients, "_GO_PROGRAM", tmp_path / "program")
    with pytest.raises(LoadFailed, match=f"; {message}"):
        run_pipeline(tmp_path)


def test_the_go_program_notices_lost_and_repeated_records() -> None:
    subprocess.run(["go", "test", "."], cwd=GO_SOURCES, check=True)
