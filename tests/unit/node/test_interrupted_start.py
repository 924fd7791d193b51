"""A node that is stopped while it loads its logs is as clean as it was before the start."""

import asyncio
from random import Random

import pytest

from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.tasks import let_loop_poll
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.formats.checkpoints import (
    CLEAN_SHUTDOWN,
    FLUSHED_SHUTDOWN,
    RECOVERY_POINTS,
    decode_clean_shutdown,
    decode_offsets,
    encode_flushed_shutdown,
)
from minikafka.server.node.broker import Broker
from minikafka.server.settings.broker import BrokerSettings
from minikafka_client import Producer


@pytest.mark.parametrize(
    ("marker", "failed_end", "is_clean"),
    [(True, None, True), (False, None, False), (False, 1, True), (False, 2, False)],
    ids=["clean", "crashed", "failed replica", "failed replica that has lost a record"],
)
async def test_a_stop_while_the_logs_load(tmp_path, monkeypatch, marker, failed_end, is_clean):
    settings = BrokerSettings.parse(
        {"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": str(tmp_path)}
    )

    def new_broker():
        disk = LocalDisk(durable=False)
        return Broker(settings, cluster_id=None, disk=disk, wall_clock=WallClock(), random=Random())

    def interrupt_and_open(*arguments, **options):
        starting.cancel()
        yield let_loop_poll
        return (yield from open_log(*arguments, **options))

    broker, open_log = new_broker(), LogDirectory.open_log_in_steps
    await broker.start()
    async with Producer(f"127.0.0.1:{broker.addresses[0][2]}") as producer:
        await producer.send("t", b"x")
    await broker.stop()
    if failed_end is not None:
        epoch = decode_clean_shutdown((tmp_path / CLEAN_SHUTDOWN).read_bytes())
        data = encode_flushed_shutdown(epoch, {("t", 0): failed_end})
        (tmp_path / FLUSHED_SHUTDOWN).write_bytes(data)
    if not marker:
        (tmp_path / CLEAN_SHUTDOWN).unlink()
    monkeypatch.setattr(LogDirectory, "open_log_in_steps", interrupt_and_open)
    broker = new_broker()
    starting = asyncio.create_task(broker.start())
    await asyncio.wait([starting])
    await broker.stop()
    assert starting.cancelled()
    assert (tmp_path / CLEAN_SHUTDOWN).exists() == is_clean
    assert not (tmp_path / FLUSHED_SHUTDOWN).exists()
    assert decode_offsets((tmp_path / RECOVERY_POINTS).read_bytes()) == {("t", 0): 1}
