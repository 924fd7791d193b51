"""A lack of file descriptors at startup fails the start, or passes without a trace."""

import asyncio
from errno import ENFILE
from itertools import count

import pytest

from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR, BrokerNode
from minikafka_client import Admin, NewTopic, Producer
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import LATEST

PARTITIONS = [TopicPartition("t", index) for index in range(2)]


async def start(node: BrokerNode) -> None:
    node.start()
    while not (node.is_serving or node.down.is_set()):  # noqa: ASYNC110 -- no event signals a start
        await asyncio.sleep(0.1)


async def start_and_fill(node: BrokerNode) -> None:
    await start(node)
    async with Admin(node.address) as admin, Producer(node.address) as producer:
        await admin.create_topic(NewTopic("t", 2))
        for index in range(2):  # Each directory has one partition.
            await producer.send("t", b"x", partition=index)


async def check_records(node: BrokerNode) -> None:
    async with Admin(node.address) as admin:
        ends = await admin.list_offsets(dict.fromkeys(PARTITIONS, LATEST))
    assert [ends[each].offset for each in PARTITIONS] == [1, 1]


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("is_clean", [True, False])
def test_no_directory_goes_offline_whichever_file_cannot_be_opened(is_clean: bool) -> None:
    async def scenario(node: BrokerNode) -> None:
        await start_and_fill(node)
        for skipped in count():
            node.stop() if is_clean else node.crash(power=False)
            await node.down.wait()
            node.disk.fail("open", SECOND_LOG_DIR, error=ENFILE, after=skipped)
            await start(node)
            is_past_startup = any(fault.times for fault in node.disk.faults)
            node.disk.heal()
            if node.failure is not None:
                assert "Too many open files" in str(node.failure)
                await start(node)
            await check_records(node)
            if is_past_startup:
                assert skipped > 5
                return

    with simulation("descriptors") as loop:
        node = BrokerNode(loop, "broker", {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"})
        loop.run_until_complete(scenario(node))


@pytest.mark.usefixtures("quiet")
def test_logs_open_when_a_shortage_ends_that_has_outlasted_their_loading() -> None:
    async def scenario(node: BrokerNode) -> None:
        await start_and_fill(node)
        node.crash(power=False)
        await node.down.wait()
        for index in range(2):
            node.disk.fail("open", f"{SECOND_LOG_DIR}/t-{index}/0", error=ENFILE, times=None)
        await start(node)
        await asyncio.sleep(3)
        assert node.is_serving
        node.disk.heal()
        await check_records(node)

    with simulation("descriptors") as loop:
        node = BrokerNode(loop, "broker", {"log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}"})
        loop.run_until_complete(scenario(node))
