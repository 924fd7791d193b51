"""The doctor and the broker agree on who may still have the records that a leader has lost."""

import asyncio

import pytest
from simulation.damage_world import COUNT, VALUES, run
from simulation.replication.test_hopeless_repairs import SETTINGS, damaged, delete_oldest_segments

from minikafka.doctor.judging.damage import judge_damage
from minikafka.doctor.observing.cluster import observe_cluster
from minikafka.operations import Survey
from minikafka_client import Admin, TopicPartition

WHERE = TopicPartition("t", 0)


@pytest.mark.parametrize("has_records", [True, False])
def test_running_follower_that_cannot_catch_up_is_named(has_records, caplog):
    async def scenario(world, leader, follower, spare):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.alter_partition_reassignments({WHERE: [leader, follower]})
        await world.until(lambda: spare not in world.partition.replicas)
        await world.stop(follower)
        await world.write(VALUES)
        count = 2
        if has_records:
            count = sum(each <= COUNT for each in world.log(leader).segments.base_offsets) + 1
        else:
            files = world.nodes[follower].copy_files()
            world.nodes[follower].replace_files({k: v for k, v in files.items() if "t-0" not in k})
        offset = await delete_oldest_segments(world, leader, count)
        await world.start(follower)
        await asyncio.sleep(35)

        assert damaged(world, leader)[0].loss() == (offset, [follower] * has_records)
        assert (f"may still be on broker {follower}" in caplog.text) == has_records
        assert "storage repair" not in caplog.text
        async with Admin(world.cluster.bootstrap) as admin:
            (finding,) = judge_damage(await observe_cluster(Survey(admin), []))
            assert (f"on the running broker {follower}," in finding.remedy) == has_records
            assert f"--before {offset}`" in finding.remedy
            saved = world.nodes[follower].copy_files("/data/t-0").values()
            assert all(value in b"".join(saved) for value in VALUES) == has_records
            await admin.delete_records({WHERE: offset})
        await world.until(lambda: len(world.partition.isr) == 2 and not damaged(world, leader))

    run(scenario, SETTINGS | {"min.insync.replicas": "1"})
