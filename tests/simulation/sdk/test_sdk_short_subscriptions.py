"""A group's leader survives members whose subscriptions lack fields."""

import pytest
from simulation.sdk.test_sdk_commit_races import INPUT, member
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until

from minikafka_client.assignors import Subscription
from minikafka_client.group import classic
from minikafka_client.group.consumer_protocol import read_subscription, write_subscription

WITHOUT_OWNED_PARTITIONS = bytes.fromhex("0001 00000001 000174 ffffffff")
"""Version 1 with the topic `t` and no user data, as kafka-go sends it."""


@pytest.mark.parametrize(
    ("data", "kept"), [(WITHOUT_OWNED_PARTITIONS, 1), (WITHOUT_OWNED_PARTITIONS[:7], 2), (b"", 2)]
)
@simulated(1)
async def test_the_leader_keeps_reading(world, monkeypatch, caplog, data, kept):
    monkeypatch.setattr(
        classic, "write_subscription", lambda own: data if own.rack else write_subscription(own)
    )
    await world.create([1], [1])
    async with member(world, "t") as leader:
        await until(lambda: leader.assignment)
        async with member(world, "t", client_rack="short") as other:
            assert await leader.next_batch(20_000) is None
            assert (len(leader.assignment), len(other.assignment)) == (kept, 2 - kept)
    assert ("its subscription is malformed" in caplog.text) == (kept == 2)


def test_a_short_subscription_keeps_the_fields_that_it_has():
    without_rack = write_subscription(Subscription(["in"], [INPUT], 7))[:-2]
    assert read_subscription(without_rack, None) == Subscription(["in"], [INPUT], 7)
