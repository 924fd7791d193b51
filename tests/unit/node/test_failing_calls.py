"""A node whose system calls fail starts, or says why it cannot and leaves its data alone."""

import errno
from contextlib import closing
from random import Random

import pytest
from harness.system_calls import failing, failing_stat, refusing

from minikafka.cli.commands.up.command import plan
from minikafka.cli.commands.up.directory import prepare_directory
from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.node.broker import Broker
from minikafka.server.node.container import LocalFiles
from minikafka.server.node.formatting.at_startup import format_if_empty
from minikafka.server.node.server import StartError
from minikafka.server.settings.broker import BrokerSettings
from minikafka_client import Producer


@pytest.fixture
def settings(tmp_path):
    return BrokerSettings.parse(
        {"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "log.dirs": str(tmp_path)}
    )


async def start_and_write(settings, **options):
    disk, clock = LocalDisk(), WallClock()
    broker = Broker(
        settings, cluster_id=None, disk=disk, wall_clock=clock, random=Random(), **options
    )
    try:
        await broker.start()
        async with Producer(f"127.0.0.1:{broker.addresses[0][2]}") as producer:
            await producer.send("t", b"x")
    finally:
        await broker.stop()


def format_with_options(settings):
    with closing(LocalDisk()) as disk:
        format_if_empty(settings, "--feature share.version=1", None, disk)


async def test_directory_that_cannot_be_examined_is_not_formatted(settings, tmp_path):
    format_with_options(settings)
    identity = (tmp_path / "meta.properties").read_bytes()
    with failing_stat("meta.properties", errno.EIO):
        with pytest.raises(StartError, match=r"meta\.properties"):
            await start_and_write(settings)
        with pytest.raises(OSError, match=r"meta\.properties"):
            format_with_options(settings)
        with pytest.raises(OSError, match=r"meta\.properties"):
            LocalFiles().exists(f"{tmp_path}/meta.properties")
    assert (tmp_path / "meta.properties").read_bytes() == identity


def test_up_does_not_format_a_directory_that_cannot_be_examined(tmp_path):
    prepare_directory(tmp_path, plan(1, 9092), {})
    identity = (tmp_path / "broker-1/meta.properties").read_bytes()
    # pathlib hides this error in every version of Python, and all errors in the newer ones.
    with failing_stat("meta.properties", errno.EBADF), pytest.raises(OSError, match="meta"):
        prepare_directory(tmp_path, plan(1, 9092), {})
    assert (tmp_path / "broker-1/meta.properties").read_bytes() == identity


@pytest.mark.parametrize("operation", ["fsync", "fsync_dir"])
async def test_failed_start_names_the_file(settings, tmp_path, caplog, operation):
    with failing(operation, errno.EINVAL), pytest.raises(StartError, match=str(tmp_path)):
        await start_and_write(settings)
    assert "Traceback" not in caplog.text


async def test_failed_start_keeps_the_traceback_if_no_file_is_known(settings, caplog):
    with pytest.raises(StartError, match="Invalid argument"):
        await start_and_write(settings, check_volumes=refusing(errno.EINVAL))
    assert "in refuse" in caplog.text


async def test_node_serves_if_its_free_space_cannot_be_measured(settings, monkeypatch):
    monkeypatch.setattr("os.statvfs", refusing(errno.ENOSYS))
    await start_and_write(settings)
