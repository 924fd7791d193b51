"""Tests how many batches a follower gets per fetch while it catches up.

See docs/design/replication.md#fetch-sizes.
"""

import asyncio

import pytest
from harness.brokers.replicated import TOPIC, run_scenario
from scenarios.replication.replication_scenarios import start_cluster
from scenarios.replication.throttle_scenarios import TOPIC_CONFIGS

ONE_BY_ONE = [1, 2, 3, 4, 5, 6]


@pytest.mark.parametrize(
    ("size", "settings", "configs", "expected"),
    [
        (600_000, {}, {}, [1, 5, 6]),
        (200_000, {}, {}, [5, 10, 11]),
        (1_500_000, {}, {"max_message_bytes": "2000000"}, [1, 3, 5, 6]),
        (600_000, {"replica_fetch_max_bytes": "1048576"}, {}, ONE_BY_ONE),
        (600_000, {"replica_fetch_response_max_bytes": "1048576"}, {}, ONE_BY_ONE),
        (600_000, {}, {"leader_replication_throttled_replicas": "0:1"}, ONE_BY_ONE),
        (600_000, {}, {"follower_replication_throttled_replicas": "0:3"}, ONE_BY_ONE),
    ],
)
def test_log_end_offsets_of_a_new_replica(size, settings, configs, expected):
    async def scenario(world):
        await start_cluster(world, 1)
        world.configure(TOPIC_CONFIGS, TOPIC, **configs)
        await asyncio.sleep(1)
        for _ in range(expected[-1]):
            await world.produce(1, bytes(size))
        world.change(replicas=[1, 3], adding_replicas=[3])
        leader, ends = world.nodes[1].partition(), set()
        while expected[-1] not in ends:
            await asyncio.sleep(0.00005)
            ends |= {follower.log_end_offset for follower in leader.followers.values()}
        assert sorted(end for end in ends if end > 0) == expected

    run_scenario(scenario, 7, **settings)
