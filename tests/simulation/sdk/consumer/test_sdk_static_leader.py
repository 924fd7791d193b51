"""A static leader that restarts checks the assignment that its group has kept."""

import asyncio

import pytest
from simulation.sdk_world import simulated

from minikafka_client import Admin, Consumer, NewTopic

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("added", [0, 1])
@simulated(1)
async def test_the_group_rebalances_only_if_partitions_were_added(world, added):
    def member(**options):
        return Consumer(world.bootstrap, "t", group="g", assignors=["range"], **options)

    revoked = []
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", 2))
        async with member(group_instance_id="a") as leader:
            await asyncio.sleep(10)
            async with member(on_revoked=revoked.extend) as other:
                await asyncio.sleep(10)
                await leader.close()
                if added:
                    await admin.create_partitions("t", 2 + added)
                async with member(group_instance_id="a") as restarted:
                    await asyncio.sleep(10)
                    assert len({*restarted.assignment, *other.assignment}) == 2 + added
                    assert bool(revoked) == bool(added)
