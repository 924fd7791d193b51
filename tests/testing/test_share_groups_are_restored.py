"""A test must not inherit the progress of a share group, also in a topic that stays."""

import asyncio

from minikafka_client import Admin
from minikafka_client.admin.types import TopicPartition

PLACE = TopicPartition("t", 0)


def test_a_share_group_goes_with_its_state(one):
    async def begin_at(offset):
        """Where the group began before."""
        async with Admin(one.bootstrap) as admin:
            before = await admin.list_share_group_offsets("g", [PLACE])
            await admin.alter_share_group_offsets("g", {PLACE: offset})
        return [each.start_offset for each in before.values()]

    one.create_topic("t")
    snapshot = one.snapshot()
    at_first = asyncio.run(begin_at(7))
    assert asyncio.run(begin_at(8)) == [7]
    one.restore(snapshot)
    assert asyncio.run(begin_at(9)) == at_first
    one.reset()
