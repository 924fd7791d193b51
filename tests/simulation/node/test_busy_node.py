"""A node does not blame its peers for heartbeats that it was too busy to read."""

import asyncio
import logging

import pytest
from harness.waiting import eventually

from minikafka.server.settings.presets import DEV
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.loop import simulation
from minikafka_client import Admin, Consumer, NewTopic, Producer

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "group.initial.rebalance.delay.ms": "0",
}


@pytest.mark.parametrize(("busy_s", "unread_s"), [(6.0, 0.0), (9.0, 0.5), (20.0, 0.5)])
@pytest.mark.parametrize("topology", ["1", "1+3"])
def test_only_the_dead_member_loses_its_session(topology, busy_s, unread_s, caplog):
    caplog.set_level(logging.INFO, "minikafka")
    with simulation(busy_s, limit_s=200) as loop:
        nodes = make_nodes(loop, TOPOLOGIES[topology], SETTINGS, dynamic_voters=False)
        address = nodes[-1].address

        async def consume(group):
            async with Consumer(address, "t", group=group, session_timeout_ms=6000) as consumer:
                await anext(aiter(consumer))

        async def members(admin):
            groups = [await admin.describe_group(name) for name in ("alive", "dead")]
            return [[member.member_id for member in group.members] for group in groups]

        async def scenario():
            for node in nodes:
                node.start()
            await eventually(lambda: all(node.is_serving for node in nodes))
            async with Admin(address) as admin:
                await admin.create_topic(NewTopic("t"))
                loop.machine("alive").start(lambda: consume("alive"))
                loop.machine("dead").start(lambda: consume("dead"))
                await asyncio.sleep(3)
                (alive,), (_,) = await members(admin)
                loop.machine("dead").crash(power=True)
                caplog.clear()
                # A simulated node reads early heartbeats before its timers fire, unlike a real one.
                # Pausing the member makes its heartbeat arrive after them.
                if unread_s:
                    loop.machine("alive").pause()
                for node in nodes:
                    node.machine.pause()
                await asyncio.sleep(busy_s)
                for node in nodes:
                    node.machine.resume()
                await asyncio.sleep(unread_s)
                loop.machine("alive").resume()
                await asyncio.sleep(5)
                assert await members(admin) == [[alive], []]
                assert "fenced" not in caplog.text

        loop.run_until_complete(loop.machine("operator").start(scenario))


def test_transaction_that_timed_out_meanwhile_is_aborted_at_once():
    settings = (
        SETTINGS | DEV | {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500"}
    )
    del settings["listeners"]
    with simulation(1, limit_s=200) as loop:
        (node,) = make_nodes(loop, TOPOLOGIES["1"], settings, dynamic_voters=False)

        async def hang():
            producer = Producer(node.address, transactional_id="id", transaction_timeout_ms=5000)
            async with producer, producer.transaction():
                await producer.send("t", b"never committed")
                await asyncio.Event().wait()

        async def scenario():
            node.start()
            await eventually(lambda: node.is_serving)
            loop.machine("app").start(hang)
            await asyncio.sleep(2)
            (partition,) = [each for each in partitions_of(node.broker) if each.topic == "t"]
            assert (partition.high_watermark, partition.last_stable_offset()) == (1, 0)
            loop.machine("app").crash(power=True)
            node.machine.pause()
            await asyncio.sleep(6)
            node.machine.resume()
            await asyncio.sleep(0.3)
            assert partition.last_stable_offset() == 2

        loop.run_until_complete(scenario())
