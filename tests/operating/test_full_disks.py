"""Fills real file systems, restarts the nodes, and frees space with the doctor's commands."""

import asyncio
import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.request import urlopen

import pytest
from harness.brokers.broker import Software, free_port, target
from harness.brokers.cluster import RunningCluster
from harness.hosts.small_disk import SmallDisk, small_disk
from harness.tools.examinations import examine, found
from harness.waiting import TIMEOUT_S, wait_until

from minikafka_client import Admin, ClientError, Consumer, NewTopic, Producer

pytestmark = pytest.mark.skipif(target() is Software.APACHE, reason="Apache Kafka has no reserve")

MANUAL = Path(__file__).parents[2] / "docs/operating/disks.md"
ORDERS = [b"%d" % number for number in range(100)]


@contextmanager
def on_small_disks(cluster: RunningCluster, kind: str) -> Iterator[list[SmallDisk]]:
    with ExitStack() as stack:
        disks = [stack.enter_context(small_disk(n.log_dir, 48 << 20, kind)) for n in cluster.nodes]
        with cluster:
            wait_until(lambda: all((disk.path / ".ballast-15").exists() for disk in disks))
            yield disks


def run(cluster: RunningCluster, line: str) -> subprocess.CompletedProcess[str]:
    words = [sys.executable, "-m", *shlex.split(line), "--bootstrap-server", cluster.bootstrap]
    return subprocess.run(words, capture_output=True, text=True, input="", check=False)


def page(port: int, path: str) -> str:
    with urlopen(f"http://127.0.0.1:{port}/{path}") as response:
        return str(response.read().decode())


async def write_old_events(cluster: RunningCluster, count: int) -> None:
    yesterday_ms = int(time.time() - 86_400) * 1000
    async with Producer(cluster.bootstrap, delivery_timeout_ms=5000) as producer:
        for _ in range(count):
            await producer.send("events", bytes(500_000), timestamp_ms=yesterday_ms)


def date_events_yesterday(cluster: RunningCluster) -> None:
    """Make the events arrive at their timestamps, because retention spares a recent import."""
    for node in cluster.nodes:
        for segment in node.log_dir.glob("events-0/*.log"):
            os.utime(segment, (time.time() - 86_400,) * 2)


async def read_orders(cluster: RunningCluster, group: str, count: int) -> list[bytes | None]:
    async with Consumer(cluster.bootstrap, "orders", group=group, start="earliest") as consumer:
        records = aiter(consumer)
        values = [(await asyncio.wait_for(anext(records), TIMEOUT_S)).value for _ in range(count)]
        await consumer.commit()
        return values


@pytest.mark.parametrize(
    ("kind", "count", "culprit", "advice"),
    [
        ("tmpfs", 1, "producer", "retention.ms"),
        ("tmpfs", 1, "program", "delete-records"),
        ("ext4", 1, "program", "topics delete events"),
        ("ext4", 3, "producer", "delete-records"),
        ("tmpfs", 3, "program", "topics delete events"),
        ("ext4", 3, "program", "retention.ms"),
    ],
)
async def test_full_nodes_restart_and_recover_with_the_doctors_advice(
    tmp_path: Path, kind: str, count: int, culprit: str, advice: str
) -> None:
    settings = {
        "offsets.topic.replication.factor": str(count),
        "min.insync.replicas": str(min(count, 2)),
    }
    cluster, port = RunningCluster(tmp_path, count, settings), free_port()
    cluster.nodes[0].configure(cluster.node_settings | {"minikafka.metrics.port": str(port)})
    with on_small_disks(cluster, kind) as disks:
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            for topic in ("events", "orders"):
                await admin.create_topic(NewTopic(topic, 1, count))
            await producer.send_many("orders", ORDERS)
        await write_old_events(cluster, 36)
        if culprit == "producer":
            with pytest.raises(ClientError):
                await write_old_events(cluster, 100)
        else:
            for disk in disks:
                disk.exhaust()
        cluster.kill()
        if culprit == "program":
            for disk in disks:
                disk.exhaust()
        cluster.start()

        assert await read_orders(cluster, "while-full", 100) == ORDERS
        health = run(cluster, "minikafka cluster health --json")
        assert health.returncode == 1
        assert len(json.loads(health.stdout)["fullLogDirs"]) == count
        assert re.search(r"space_level\{.*\} [23]", page(port, "metrics"))
        assert page(port, "readyz")

        remedy = found(await examine(cluster.bootstrap), "disk-full").remedy
        (line,) = (each for each in re.findall("`(.*?)`", remedy) if advice in each)
        assert f"`{line}`" in MANUAL.read_text()
        date_events_yesterday(cluster)
        done = run(cluster, line)
        assert done.returncode == 0, done.stderr
        async with Producer(cluster.bootstrap, delivery_timeout_ms=30_000) as producer:
            await producer.send("orders", b"again")
        wait_until(lambda: run(cluster, "minikafka cluster health").returncode == 0)
        assert await read_orders(cluster, "afterwards", 101) == [*ORDERS, b"again"]
        wait_until(lambda: all((disk.path / ".ballast-15").exists() for disk in disks))
        assert not any("Traceback" in node.output_file.read_text() for node in cluster.nodes)


async def test_node_without_ballast_serves_and_deletes_its_unreplicated_topics(
    tmp_path: Path,
) -> None:
    cluster = RunningCluster(tmp_path, 3)
    with on_small_disks(cluster, "tmpfs") as (disk, *_):
        node = cluster.nodes[0]
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            for topic in ("events", "orders"):
                await admin.create_topic(NewTopic(topic, assignments={0: [node.node_id]}))
            await producer.send_many("orders", ORDERS)
        await write_old_events(cluster, 36)
        node.kill()
        for ballast in disk.path.glob(".ballast-*"):
            ballast.unlink()
        disk.exhaust()
        node.start()

        assert "cannot write the metadata log" in node.output_file.read_text()
        assert await read_orders(cluster, "while-full", 100) == ORDERS
        assert run(cluster, "minikafka topics delete events").returncode == 0
        wait_until(lambda: run(cluster, "minikafka cluster health").returncode == 0)
        assert "Traceback" not in node.output_file.read_text()


def test_full_metadata_directory_is_unhealthy(tmp_path: Path) -> None:
    with (
        small_disk(tmp_path / "metadata", 8 << 20) as disk,
        RunningCluster(tmp_path, 1, {"metadata.log.dir": str(disk.path)}) as cluster,
    ):
        assert run(cluster, "minikafka cluster health").returncode == 0
        disk.exhaust()
        wait_until(lambda: str(disk.path) in run(cluster, "minikafka cluster health").stdout)
        assert run(cluster, "minikafka cluster health").returncode == 1
