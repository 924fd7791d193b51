"""Tests that the console blames only the active controller while that node is frozen."""

import asyncio
import re

from simulation.sdk_world import intercept, simulated
from simulation.tools.test_console_reading import console

from minikafka.console.arguments import Arguments
from minikafka.console.views import cluster
from minikafka.protocol.messages.describe_quorum import DescribeQuorumResponse
from minikafka_client import Admin, Producer


def machine(world, node_id):
    return next(each.machine for each in world.nodes if each.settings.node_id == node_id)


@simulated(3, {"controller.quorum.fetch.timeout.ms": "15000"})
async def test_no_healthy_broker_is_blamed(world):
    await world.create([1, 2, 3], [2, 3, 1], [3, 1, 2])
    async with Producer(world.bootstrap) as producer, Admin(world.bootstrap) as admin:
        for number in range(3):
            await producer.send_many("t", [b"v"] * 5, partition=number)
        await admin.alter_group_offsets("g", {("t", 0): 0})
    blames = set()

    def read(texts):
        for text in texts:
            blames.update(re.findall(r"(?<=No response was received from )[^.]+", text))
            named = [each for each in world.nodes if each.address in text]
            blames.update(f"broker {each.settings.node_id}" for each in named)

    async def watch_brokers():
        while True:
            await asyncio.sleep(0.5)
            cluster.keep_history(session)
            view = await cluster.overview(session, Arguments({}))
            blames.update(f"broker {b['id']}" for b in view["brokers"] if b["state"] != "up")
            read(view["missing"])

    async def watch_findings():
        while True:
            await asyncio.sleep(1)
            view = await cluster.health(session, Arguments({}))
            read([*view["unseen"], *(each["problem"] for each in view["findings"])])

    async with console(world) as session, asyncio.TaskGroup() as tasks:
        pages = [tasks.create_task(each()) for each in (watch_brokers, watch_findings)]
        await asyncio.sleep(1.2)
        frozen = (await session.topology()).quorum.leader_id
        machine(world, frozen).pause()
        await asyncio.sleep(15)
        machine(world, frozen).resume()
        for each in pages:
            each.cancel()
    assert blames == {f"broker {frozen}"}


@simulated(3)
async def test_a_broker_that_freezes_during_a_poll_is_not_the_whole_cluster(world, monkeypatch):
    async with console(world) as session:
        source = (await session.poll()).source_broker

        async def freeze(_):
            machine(world, source).pause()

        intercept(monkeypatch, DescribeQuorumResponse, freeze)
        assert (await session.poll()).source_broker != source
        machine(world, source).resume()
