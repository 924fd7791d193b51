"""A topic whose name the file system cannot hold is offline, and nothing else is affected."""

import asyncio
import errno
import os
from pathlib import Path

import pytest
from harness.waiting import eventually
from unit.replication.conftest import BrokerReplicas

from minikafka.protocol.errors import ErrorCode
from minikafka.sim.disk import SimDisk
from minikafka.sim.loop import simulation


@pytest.fixture
def sim_disk() -> SimDisk:
    disk = SimDisk()
    disk.follow_windows_rules()
    return disk


def served(broker: BrokerReplicas) -> set[str]:
    return {partition.topic for partition in broker.replicas}


@pytest.mark.parametrize("name", ["Case", "con.x", "NUL.events.v1"])
@pytest.mark.parametrize("clean", [True, False])
async def test_only_that_topic_is_offline(
    simulated: BrokerReplicas, name: str, clean: bool, caplog: pytest.LogCaptureFixture
) -> None:
    simulated.create("case", 2)
    simulated.create(name, 2)
    simulated.create("con")
    assert [name in record.getMessage() for record in caplog.records] == [True]
    await simulated.restart(clean=clean)
    assert (served(simulated), simulated.offline) == ({"case", "con"}, [])
    error = simulated.replicas.absence(name, 1)
    assert error.code == ErrorCode.KAFKA_STORAGE_ERROR
    assert f"cannot hold the directory {name}-1" in error.message

    simulated.commit(simulated.delete_records(name))
    await simulated.restart(clean=clean)
    directories = [each.name for each in simulated.disk.scan("/sim/data-0") if each.is_directory]
    assert directories == ["case-0", "case-1", "con-0"]


@pytest.mark.parametrize("partitions", [1, 200])
async def test_topic_comes_online_when_its_twin_is_deleted(
    simulated: BrokerReplicas, partitions: int
) -> None:
    simulated.create("case", partitions)
    for _ in range(1_000):
        await asyncio.sleep(0)
    simulated.create("Case")
    assert served(simulated) == {"case"}
    simulated.commit(simulated.delete_records("case"))
    for _ in range(1_000):
        await asyncio.sleep(0)
    assert served(simulated) == {"Case"}


async def test_directory_that_refuses_every_name_goes_offline(
    simulated: BrokerReplicas, sim_disk: SimDisk
) -> None:
    sim_disk.fail("mkdir", error=errno.EROFS, times=None)
    simulated.create("orders")
    assert simulated.offline == ["data-0"]


@pytest.mark.parametrize(
    "faults",
    [
        [("mkdir", 1)],
        [("mkdir", 8)],
        [("append", 1)],
        [("append", 1), ("rmdir", 1)],
    ],
)
def test_creation_is_tried_again_after_a_passing_error(
    faults: list[tuple[str, int]], caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario() -> None:
        device = SimDisk()
        broker = BrokerReplicas(Path("/sim"), 1, device.mount())
        for operation, times in faults:
            device.fail(operation, "/sim/data-0/orders-0", error=errno.ETIMEDOUT, times=times)
        broker.create("orders")
        assert broker.replicas.absence("orders", 0).code == ErrorCode.KAFKA_STORAGE_ERROR
        await eventually(lambda: served(broker), timeout_s=125, interval_s=1)
        assert (served(broker), broker.offline) == ({"orders"}, [])

    with simulation(1) as loop:
        loop.run_until_complete(scenario())
    (message,) = caplog.messages
    assert os.strerror(errno.ETIMEDOUT) in message
    assert "delete" not in message.lower()
    assert "name" not in message
