"""Tests that a producer or a follower that writes much does not delay other partitions."""

import asyncio
from itertools import pairwise

import pytest
from harness.brokers.replicated import run_scenario
from scenarios.replication.replication_scenarios import NONE, start_cluster

from minikafka.server.replication.follower import fetcher, partition_fetch_state
from minikafka.sim.file import SimFile


@pytest.mark.parametrize("slow_node", [1, 2], ids=["leader", "follower"])
def test_only_the_writer_that_outruns_the_disk_waits(slow_node, monkeypatch):
    async def scenario(world):
        def write_delay(file, writer, size):
            is_heavy = size > 10_000 and file._disk is world.nodes[slow_node].disk
            return (lambda: asyncio.ensure_future(asyncio.sleep(2))) if is_heavy else None

        monkeypatch.setattr(SimFile, "write_delay", write_delay)
        await start_cluster(world, 1, 2, partitions=2)
        await asyncio.sleep(1)
        heavy = asyncio.ensure_future(world.produce(1, bytes(20_000)))
        for _ in range(5):
            await asyncio.sleep(0.2)
            assert (await world.produce(1, b"small", index=1))[0] == NONE
        assert not heavy.done()
        assert (await heavy)[0] == NONE
        assert world.nodes[2].values() == [bytes(20_000)]

    run_scenario(scenario, 7)


def test_follower_appends_a_large_response_in_several_iterations(monkeypatch):
    monkeypatch.setattr(partition_fetch_state, "_BATCHES_PER_APPEND", 4)
    monkeypatch.setattr(fetcher, "is_slice_over", lambda began_ns: True)

    async def scenario(world):
        await start_cluster(world, 1)
        values, ends = [b"%d" % number for number in range(18)], [0]
        for value in values:
            await world.produce(1, value)
        replicas = world.nodes[3].replicas
        world.loop.watch = lambda _: ends.extend(
            each.log.log_end_offset for each in replicas._by_name.values()
        )
        world.change(replicas=[1, 3], adding_replicas=[3])
        await world.until(lambda: ends[-1] == len(values))
        assert max(after - before for before, after in pairwise(ends)) == 4
        assert world.nodes[3].values() == values

    run_scenario(scenario, 7)
