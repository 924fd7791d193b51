"""Tests what the operator of a single node sees of damage, and that the doctor's advice works."""

import asyncio
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker, Software, free_port, target
from harness.brokers.metrics import Samples, get
from harness.tools.advice import (
    EAGER_CHECK,
    RECORD_COUNT,
    fill,
    flip_bit,
    follow_advice,
    readable_offsets,
)
from harness.tools.examinations import codes, examine, examine_at_home, found, until_found
from harness.waiting import wait_until

from minikafka_client import Admin, NewTopic, Producer, ResourceType

pytestmark = [
    pytest.mark.own_broker,
    pytest.mark.skipif(target() is not Software.MINIKAFKA, reason="Kafka reports no damage"),
]

UNCLEANABLE = "kafka_log_logcleanermanager_uncleanable_partitions_count"
METADATA = "__cluster_metadata-0"


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Path:
    with RunningBroker(tmp_path_factory.mktemp("filled")) as node:
        asyncio.run(fill(node.bootstrap, 1))
        node.stop()
    return node.log_dir


@pytest.fixture
def metrics() -> str:
    return f"127.0.0.1:{free_port()}"


@pytest.fixture
def node(filled: Path, tmp_path: Path, metrics: str) -> Iterator[RunningBroker]:
    """Yield a stopped node that has the topic orders, in a directory that needs quoting."""
    settings = {"minikafka.metrics.port": metrics.split(":")[1], "log.cleaner.backoff.ms": "50"}
    node = RunningBroker(tmp_path / "a node", EAGER_CHECK | settings)
    shutil.copytree(filled, node.log_dir)
    yield node
    node.kill()


def health(node: RunningBroker) -> dict[str, object]:
    command = [sys.executable, "-m", "minikafka", "cluster", "health", "--json"]
    ended = subprocess.run([*command, "-b", node.bootstrap], capture_output=True, check=False)
    assert ended.returncode == 1
    return json.loads(ended.stdout)


async def test_only_replica_is_reported_until_the_advised_repair(
    node: RunningBroker, metrics: str
) -> None:
    flip_bit(node.log_dir / f"orders-0/{0:020d}.log", 150_000)
    (node.log_dir / f"orders-0/{10:020d}.log").unlink()
    node.start()
    report = await until_found(partial(examine, node.bootstrap), "no-intact-copy")
    assert codes(report) == ["no-intact-copy"]
    assert health(node)["damagedReplicas"] == [[0, "orders-0"]]
    assert Samples([metrics]).values("minikafka_damaged_replicas", state="no_copy") == [1]
    assert get(metrics, "/readyz/in-sync") == (200, "ok\n")  # Waiting would not repair it.
    node.stop()

    stopped = await examine_at_home(node)
    assert codes(stopped) == ["not-running", "segments-damaged"]
    mark = node.log_dir / f"orders-0/{10:020d}.damaged"
    assert str(mark) in found(stopped, "segments-damaged").subjects

    assert "offsets 10 to 19 are lost" in follow_advice(report.findings[0])
    assert codes(await examine_at_home(node)) == ["not-running"]
    node.output_file.unlink()
    node.start()
    assert await readable_offsets(node.bootstrap) == [0, *range(2, 10), *range(20, 30)]
    assert not (await examine(node.bootstrap)).findings
    assert Samples([metrics]).values("minikafka_log_checked_bytes_total")[0] > 0
    assert Samples([metrics]).values("kafka_log_logcleanermanager_max_dirty_percent") == [0]
    (idle_ms,) = Samples([metrics]).values("kafka_log_logcleanermanager_time_since_last_run_ms")
    assert 0 <= idle_ms < 180_000
    assert "ERROR" not in node.output_file.read_text()


async def test_lost_start_and_end_are_reported_until_dismissed(
    node: RunningBroker, metrics: str
) -> None:
    for path in node.log_dir.glob(f"orders-0/{0:020d}.*"):
        path.unlink()
    last = node.log_dir / f"orders-0/{20:020d}.log"
    last.write_bytes(last.read_bytes()[:550_000])
    node.start()
    node.stop()
    assert codes(await examine_at_home(node)) == ["not-running", "segments-lost"]
    node.start()
    async with Producer(node.bootstrap) as producer:
        assert (await producer.send("orders", b"later")).offset == RECORD_COUNT
    assert await readable_offsets(node.bootstrap) == [*range(10, 25), RECORD_COUNT]
    (finding,) = (await examine(node.bootstrap)).findings
    assert (finding.code, finding.subjects) == ("segments-lost", ("orders-0",))
    assert "offsets 0 to 9, 25 to 29" in finding.problem
    losses = partial(wait_until, lambda: Samples([metrics]).values("minikafka_log_lost_offsets"))
    losses(lambda values: values == [15])
    follow_advice(finding)
    losses(lambda values: not values)
    assert not (await examine(node.bootstrap)).findings


async def test_failed_compaction_is_reported(node: RunningBroker, metrics: str) -> None:
    node.start()
    async with Admin(node.bootstrap) as admin:
        await admin.create_topic(NewTopic("prices", 1, configs={"segment.bytes": 1 << 20}))
        async with Producer(node.bootstrap, compression="gzip") as producer:
            await producer.send("prices", bytes(5000), key=b"large")
        async with Producer(node.bootstrap) as producer:
            for _ in range(2):
                await producer.send("prices", bytes(600_000), key=b"filler")
        assert Samples([metrics]).values(UNCLEANABLE) == [0]
        limited = {"cleanup.policy": "compact", "max.decompressed.message.bytes": "1000"}
        await admin.alter_configs(ResourceType.TOPIC, "prices", limited)
        report = await until_found(partial(examine, node.bootstrap), "compaction-failed")
        assert "max.decompressed.message.bytes" in report.summary
        assert health(node)["failedCompactions"] == [[0, "prices-0"]]
        assert Samples([metrics]).values(UNCLEANABLE, logDirectory=node.log_dir) == [1]
        await admin.alter_configs(ResourceType.TOPIC, "prices", {"cleanup.policy": "delete"})
    await until_found(partial(examine, node.bootstrap))


def zero(path: Path) -> None:
    path.write_bytes(bytes(path.stat().st_size))


@pytest.mark.parametrize("name", [f"{METADATA}/quorum-state", "orders-0/partition.metadata"])
async def test_node_starts_after_the_advice_for_a_damaged_file(
    node: RunningBroker, name: str
) -> None:
    zero(node.log_dir / name)
    (finding,) = (await examine_at_home(node)).findings
    assert (finding.code, finding.subjects) == ("file-damaged", (str(node.log_dir / name),))
    follow_advice(finding)
    node.start()
    assert await readable_offsets(node.bootstrap) == list(range(RECORD_COUNT))


@pytest.mark.parametrize("name", ["meta.properties", f"{METADATA}/{0:020d}.log"])
async def test_doctor_names_the_file_for_which_the_node_exits(
    node: RunningBroker, name: str
) -> None:
    zero(path := node.log_dir / name)
    before = {each: each.read_bytes() for each in node.log_dir.rglob("*") if each.is_file()}
    (finding,) = (await examine_at_home(node)).findings
    assert str(path.parent) in finding.problem
    assert path.name in finding.problem
    assert before == {each: each.read_bytes() for each in node.log_dir.rglob("*") if each.is_file()}
    node.spawn()
    assert await asyncio.to_thread(node.process.wait, 60) == 1
    assert str(path) in node.output_tail()
