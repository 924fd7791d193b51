"""Tests that a deleted topic's logs are freed immediately, without the garbage collector."""

import gc
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.segments.segment import Segment
from minikafka.server.node.broker import Broker
from minikafka.server.settings.broker import BrokerSettings
from minikafka_client import Admin, NewTopic, Producer


@pytest.fixture
def no_collector() -> Iterator[None]:
    """Disable garbage collection, because a broker never collects logs loaded at startup."""
    gc.disable()
    yield
    gc.enable()


def loaded() -> int:
    return sum(type(each) in (PartitionLog, Segment) for each in gc.get_objects())


@pytest.mark.usefixtures("no_collector")
async def test_deleted_logs_take_no_memory(tmp_path: Path) -> None:
    settings = BrokerSettings.parse(
        {"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": str(tmp_path)}
    )
    disk = LocalDisk(durable=False)
    broker = Broker(settings, cluster_id=None, disk=disk, wall_clock=WallClock(), random=Random(1))
    await broker.start()
    try:
        bootstrap, before = f"127.0.0.1:{broker.addresses[0][2]}", loaded()
        async with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
            await admin.create_topic(NewTopic("t", 4))
            for partition in range(8):
                await producer.send("t", b"x", partition=partition % 4)
            assert loaded() == before + 8
            await admin.delete_topic("t")
            assert loaded() == before
    finally:
        await broker.stop()
