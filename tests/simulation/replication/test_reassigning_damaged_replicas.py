"""Reassignments never delete a partition's only intact replica, and get past a lost start."""

import asyncio
from contextlib import suppress

import pytest
from simulation.damage_world import COUNT, VALUES, run
from simulation.replication.test_hopeless_repairs import (
    SETTINGS,
    THROTTLED,
    damaged,
    delete_oldest_segments,
)

from minikafka.operations import OperationError, Survey, rounds
from minikafka.operations.reassignments import (
    Move,
    cancel_moves,
    moves_to,
    plan_moves,
    read_replica_state,
    start_moves,
)
from minikafka.operations.retirement import plan_retirement
from minikafka_client import Admin, BrokerError, NewTopic, ResourceType, TopicPartition

WHERE = TopicPartition("t", 0)
ALL_NEEDED = {"min.insync.replicas": "3"}
RATE = "follower.replication.throttled.rate"


async def reassign(world, replicas, *, wait=True):
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.alter_partition_reassignments({WHERE: replicas})
    if wait:
        await world.until(lambda: world.partition.replicas == replicas)
    await asyncio.sleep(1)


def delete_first_segment(world, node_id):
    """Delete a segment of a running node, and return the first remaining offset."""
    world.log(node_id).segments.all[0].close()  # An open file would stay readable.
    world.nodes[node_id].disk.mount().unlink(world.segment(node_id, 0))
    return world.log(node_id).segments.base_offsets[1]


def test_plans_keep_the_intact_replica_or_are_refused():
    async def scenario(world, first, second, third):
        brokers = [first, second, third]
        for node_id in (first, third):
            await delete_oldest_segments(world, node_id, 1)
        await world.until(lambda: len(world.partition.isr) == 3)
        async with Admin(world.cluster.bootstrap) as admin:
            now = await read_replica_state(survey := Survey(admin))
            for balance in (False, True):
                (move,) = plan_moves(survey, now, {WHERE: 1}, brokers, balance=balance)
                assert move.after == [second]
            reason = f"only on brokers {first}, {third}, .* its intact data on broker {second} "
            with pytest.raises(OperationError, match=reason):
                moves_to(survey, now, {WHERE: [first, third]})
            with pytest.raises(OperationError, match=reason):
                plan_retirement(survey, now, [second], allow_fewer_replicas=True)
            assert moves_to(survey, now, {WHERE: [third, first, second]})
            await world.stop(second)
            now = await read_replica_state(survey)
            with pytest.raises(OperationError, match=f"may be intact on broker {second} "):
                moves_to(survey, now, {WHERE: [first]})

    run(scenario, SETTINGS, ALL_NEEDED)


def test_later_round_notices_damage_that_appeared_after_the_planning(monkeypatch):
    async def scenario(world, first, second, third):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("other", assignments={0: [second, third]}))
            await asyncio.sleep(1)
            now = await read_replica_state(survey := Survey(admin))
            moves = moves_to(survey, now, {TopicPartition("other", 0): [third], WHERE: [first]})
            await delete_oldest_segments(world, first, 1)
            with pytest.raises(OperationError, match="t-0 cannot be reassigned"):
                await rounds.PlanRun(survey, now, moves, None, print).run(
                    [], lambda: asyncio.sleep(0.01)
                )
        assert await world.read() == VALUES

    monkeypatch.setattr(rounds, "BATCH_PARTITIONS", 1)
    run(scenario, SETTINGS, ALL_NEEDED)


def test_added_replica_that_is_the_only_intact_one_survives_a_change_of_plan():
    async def scenario(world, first, second, third):
        await reassign(world, [first])
        await world.stop(third)
        await reassign(world, [first, second, third], wait=False)
        await world.until(lambda: second in world.partition.isr)
        await delete_oldest_segments(world, first, 1)
        await world.until(lambda: len(world.partition.isr) == 2)
        async with Admin(world.cluster.bootstrap) as admin:
            now = await read_replica_state(survey := Survey(admin))
            with pytest.raises(OperationError, match="t-0 cannot be cancelled"):
                await cancel_moves(survey, now.moving.values())
            await start_moves(survey, [Move(WHERE, [first], [second, first])])
        await world.until(lambda: world.partition.replicas == [second, first])
        assert await world.read() == VALUES

    run(scenario, SETTINGS)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_only_replica_that_has_lost_its_start_can_be_moved(is_restarted):
    async def scenario(world, first, second, third):
        await reassign(world, [first])
        await world.stop(second)
        await reassign(world, [second], wait=False)
        offset = delete_first_segment(world, first)
        if is_restarted:
            await world.stop(first)
            await world.start(first)
            await asyncio.sleep(3)
            assert world.log(first).log_start_offset == 0, "the offline replica may have a copy"
        await world.start(second)
        await world.until(lambda: world.partition.replicas == [second])
        assert world.log(second).log_start_offset == offset
        assert await world.read(offset, COUNT) == VALUES[offset:]

    run(scenario, SETTINGS)


def test_lost_start_is_kept_for_an_added_replica_that_has_it_and_is_offline():
    async def scenario(world, first, second, third):
        await reassign(world, [first])
        await world.stop(third)
        await reassign(world, [first, second, third], wait=False)
        await world.until(lambda: second in world.partition.isr)
        await world.stop(second)
        delete_first_segment(world, first)
        await world.start(third)
        await asyncio.sleep(5)
        assert damaged(world, first)
        assert world.log(first).log_start_offset == 0
        await world.start(second)
        await world.assert_all_intact()

    run(scenario, SETTINGS | {"min.insync.replicas": "1"})


def test_replica_that_becomes_the_only_one_skips_the_segments_that_it_has_recreated():
    async def scenario(world, first, second, third):
        offset = await delete_oldest_segments(world, first, 2)
        await world.until(lambda: len(world.partition.isr) == 3)
        await reassign(world, [first])
        await world.until(lambda: not damaged(world, first))
        assert world.log(first).lost_offsets == [range(offset)]
        assert await world.read(offset, COUNT) == VALUES[offset:]

    run(scenario, SETTINGS, ALL_NEEDED)


async def begin_throttled_move(world, source, target):
    """Move the only replica, and return while the throttle holds the copy after one segment."""
    await reassign(world, [source])
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.alter_configs(ResourceType.TOPIC, "t", {THROTTLED: "*"})
        await admin.alter_configs(ResourceType.BROKER, str(target), {RATE: "1"})
    await reassign(world, [target], wait=False)
    assert world.log(target).log_end_offset == world.log(source).segments.base_offsets[1]


async def finish_move(world, target):
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.alter_configs(ResourceType.TOPIC, "t", {THROTTLED: ""})
    await world.until(lambda: world.partition.replicas == [target])


def test_lost_start_is_kept_for_an_added_replica_that_has_not_acknowledged_it_yet():
    async def scenario(world, first, second, third):
        await begin_throttled_move(world, first, second)
        delete_first_segment(world, first)
        with suppress(BrokerError, TimeoutError):
            await asyncio.wait_for(world.read(), 2)
        assert damaged(world, first)
        await finish_move(world, second)
        assert world.log(second).log_start_offset == 0
        assert await world.read() == VALUES

    run(scenario, SETTINGS)


def test_added_replica_saves_its_part_of_a_lost_start():
    async def scenario(world, first, second, third):
        await begin_throttled_move(world, first, second)
        mount = world.nodes[second].disk.mount()
        copied = mount.read_bytes(world.segment(second, 0))
        offset = world.log(first).segments.base_offsets[2]
        world.log(first).segments.all[1].close()
        world.nodes[first].disk.mount().unlink(world.segment(first, 1))
        delete_first_segment(world, first)
        await finish_move(world, second)
        assert await world.read(offset, COUNT) == VALUES[offset:]
        saved = [name for name in mount.listdir("/data/t-0") if name.endswith(".cut")]
        assert [mount.read_bytes(f"/data/t-0/{name}") for name in saved] == [copied]

    run(scenario, SETTINGS)
