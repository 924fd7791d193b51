"""A damaged replica that cannot be repaired steps aside only if that helps.

See docs/design/replication.md#stepping-aside.
"""

import asyncio
import errno
from functools import partial

import pytest
from simulation.damage_world import CONFIGS, COUNT, NO_CHECK, VALUES, run

from minikafka.protocol.errors import ErrorCode
from minikafka.server.log.damage.background_check import SegmentCheck
from minikafka.server.log.damage.lost_start import offset_after_missing_start
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.replication.loop_time import loop_time_ms
from minikafka.server.replication.repair.damaged_replica import (
    DamagedReplica,
    PeerReport,
    RepairState,
)
from minikafka.server.replication.repair.peer_reports import pause_after_report_s
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, leave_free
from minikafka.sim.device import Fault
from minikafka_client import Admin, NewTopic, Producer, ResourceType, TopicPartition
from minikafka_client.errors import BrokerError

RESERVE_BYTES = 10 << 20
SETTINGS = NO_CHECK | {"minikafka.disk.reserve.bytes": str(RESERVE_BYTES)}
THROTTLED = "follower.replication.throttled.replicas"
SLOW_COPIES = SETTINGS | {"replication.quota.window.size.seconds": "3"}
"""A throttled copy pauses after each fetch for up to 11 of these windows."""


async def delete_oldest_segments(world, node_id, count, topic="t"):
    """Delete segments of a node that has no room for a copy. Return the first remaining offset."""
    offset = world.replicas(node_id).partition(topic, 0).log.segments.base_offsets[count]
    await world.stop(node_id)
    mount = world.nodes[node_id].disk.mount()
    for name in mount.listdir(f"/data/{topic}-0"):
        if name[:20].isdigit() and int(name[:20]) < offset:
            mount.unlink(f"/data/{topic}-0/{name}")
    leave_free(world.nodes[node_id], RESERVE_BYTES * 6 // 5)
    await world.start(node_id)
    await asyncio.sleep(3)
    return offset


def damaged(world, node_id):
    return list(world.replicas(node_id).repairs)


async def begin_slow_copy(world, node_id):
    """Make a node repair the topic `slow`, of which it is the preferred leader, with a throttle."""
    configs = CONFIGS | {THROTTLED: "*"}
    rate = {"follower.replication.throttled.rate": "1"}
    async with Admin(world.cluster.bootstrap) as admin:
        assignments = {0: world.partition.replicas}
        await admin.create_topic(NewTopic("slow", assignments=assignments, configs=configs))
        async with Producer(world.cluster.bootstrap) as producer:
            for value in VALUES:
                await producer.send("slow", value)
        await admin.alter_configs(ResourceType.BROKER, str(node_id), rate)
    await delete_oldest_segments(world, node_id, 1, "slow")
    leave_free(world.nodes[node_id], PLENTY_BYTES)
    await world.until(lambda: damaged(world, node_id)[0].is_copying)
    async with Admin(world.cluster.bootstrap) as admin:
        await admin.elect_leaders([("t", 0)])
    await world.until(lambda: world.partition.leader == node_id)


async def assert_steady(world, isr, seconds=7):
    await world.until(lambda: sorted(world.partition.isr) == sorted(isr))
    epoch = world.partition.partition_epoch
    await asyncio.sleep(seconds)
    await asyncio.wait_for(world.write([b"later"]), 1)
    assert world.partition.partition_epoch == epoch


def test_follower_without_room_is_in_the_isr_only_while_it_is_needed():
    async def scenario(world, first, second, third):
        await delete_oldest_segments(world, second, 1)
        await assert_steady(world, [first, third])
        await world.stop(third)
        await assert_steady(world, [first, second])
        assert damaged(world, second)[0].state is RepairState.NO_SPACE
        leave_free(world.nodes[second], PLENTY_BYTES)
        await world.start(third)
        await world.assert_all_intact()

    run(scenario, SETTINGS)


def test_follower_rejoins_while_its_copies_fail_despite_free_space():
    async def scenario(world, first, second, third):
        await delete_oldest_segments(world, second, 1)
        await world.stop(third)
        world.nodes[second].disk.faults.append(Fault("mkdir", "/data", errno.EDQUOT, 0, None))
        leave_free(world.nodes[second], PLENTY_BYTES)
        await asyncio.sleep(25)
        await assert_steady(world, [first, second], seconds=5)

    run(scenario, SETTINGS)


def test_copy_that_ran_out_of_room_is_tried_again_once_the_leaders_log_fits():
    async def scenario(world, first, second, third):
        await delete_oldest_segments(world, second, 1)
        (replica,) = damaged(world, second)
        # A copy has failed while the log was much larger than it is now.
        replica.copied_bytes = RESERVE_BYTES
        replica.ran_out_of_room(loop_time_ms())
        leave_free(world.nodes[second], 2 * RESERVE_BYTES)
        await world.until(lambda: not damaged(world, second))

    run(scenario, SETTINGS)


def test_pause_after_a_shortage_ends_when_space_is_freed():
    async def scenario(world, first, second, third):
        await delete_oldest_segments(world, second, 1)
        disk = world.nodes[second].disk
        disk.faults.append(Fault("mkdir", "/data", errno.EDQUOT, 0, None))
        leave_free(world.nodes[second], 4 * RESERVE_BYTES)
        await asyncio.sleep(3)
        for _ in range(12):  # The pause grows to an hour.
            damaged(world, second)[0].ran_out_of_room(loop_time_ms())
        disk.heal()
        await asyncio.sleep(3)
        assert damaged(world, second)
        leave_free(world.nodes[second], 5 * RESERVE_BYTES)
        await world.until(lambda: not damaged(world, second), 5)

    run(scenario, SETTINGS)


def test_damaged_preferred_leader_that_the_isr_needs_is_elected_only_after_its_repair():
    async def scenario(world, first, second, third):
        await delete_oldest_segments(world, first, 1)
        await world.stop(third)
        await assert_steady(world, [first, second])
        async with Admin(world.cluster.bootstrap) as admin:
            failed = await admin.elect_leaders([("t", 0)])
        assert failed == {("t", 0): ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE}
        assert (world.partition.leader, await world.read()) == (second, VALUES)
        leave_free(world.nodes[first], PLENTY_BYTES)
        await world.until(lambda: world.partition.leader == first and not damaged(world, first))

    # A heartbeat must tell the controller of the damage before its next check for imbalance.
    often = {"leader.imbalance.check.interval.seconds": "2", "broker.heartbeat.interval.ms": "200"}
    run(scenario, SETTINGS | often)


def test_preferred_leader_without_room_is_skipped_while_another_partition_is_copied():
    async def scenario(world, first, second, third):
        await begin_slow_copy(world, first)
        await world.stop(third)
        leave_free(world.nodes[first], RESERVE_BYTES * 6 // 5)
        await asyncio.sleep(3)
        world.flip(first, 1)
        assert await world.read() == VALUES
        await asyncio.sleep(3)
        await assert_steady(world, [first, second])
        assert [each.is_copying for each in damaged(world, first)] == [True, False]
        # The replica that is being copied is not listed.
        repairs, topic = world.replicas(first).repairs, world.cluster.metadata.image.topics["t"]
        assert list(repairs.unfit_leaders()) == [(topic.topic_id, 0)]
        leave_free(world.nodes[first], PLENTY_BYTES)
        await world.until(lambda: damaged(world, first)[1].state is RepairState.WAITING, 3)
        await assert_steady(world, [first, second], seconds=5)
        assert repairs.repaired_count == 0
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.alter_configs(ResourceType.TOPIC, "slow", {THROTTLED: ""})
        await world.until(lambda: world.partition.leader == first and not damaged(world, first), 60)

    run(scenario, SLOW_COPIES | {"leader.imbalance.check.interval.seconds": "2"})


def test_leadership_stays_with_the_only_intact_replica():
    async def scenario(world, first, second, third):
        for node_id in (first, second):
            await delete_oldest_segments(world, node_id, 1)
        await assert_steady(world, [second, third])
        assert (world.partition.leader, await world.read()) == (third, VALUES)
        await world.stop(third)
        await world.until(lambda: world.partition.leader == first)
        await assert_steady(world, [first, second])
        await world.start(third)
        await world.until(lambda: world.partition.leader == third)
        await asyncio.sleep(3)
        await assert_steady(world, [second, third])
        assert await world.read() == VALUES

    run(scenario, SETTINGS | {"leader.imbalance.check.interval.seconds": "2"})


def test_replicas_that_all_lack_their_start_accept_writes_and_name_the_cure(caplog):
    async def scenario(world, *brokers):
        offsets = [
            await delete_oldest_segments(world, node_id, count)
            for node_id, count in zip(brokers, (2, 1, 3), strict=True)
        ]
        for node_id in brokers:
            leave_free(world.nodes[node_id], PLENTY_BYTES)
        await assert_steady(world, brokers, seconds=35)
        assert [world.log(each).log_start_offset for each in brokers] == [0, 0, 0]
        command = f"minikafka topics delete-records t --partition 0 --before {offsets[1]}"
        assert caplog.text.count(command) == 3
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.delete_records({TopicPartition("t", 0): offsets[1]})
        await world.until(lambda: not any(damaged(world, each) for each in brokers))
        assert await world.read(offsets[1], COUNT) == VALUES[offsets[1] :]

    run(scenario, SETTINGS)


@pytest.mark.parametrize(
    ("topic", "code"),
    [("t", ErrorCode.POLICY_VIOLATION), ("__consumer_offsets", ErrorCode.INVALID_TOPIC_EXCEPTION)],
)
def test_compacted_and_internal_topics_give_up_only_what_all_replicas_have_lost(topic, code):
    async def scenario(world, *brokers):
        async def assert_refused(offset):
            with pytest.raises(BrokerError) as raised:
                await admin.delete_records({where: offset})
            assert raised.value.code is code

        where, committed = TopicPartition(topic, 0), TopicPartition("t", 0)
        async with Admin(world.cluster.bootstrap) as admin:
            if topic != "t":
                await admin.alter_group_offsets("g", {committed: 0})
                await admin.alter_configs(ResourceType.TOPIC, topic, {"segment.ms": "100"})
                for offset in range(1, 6):
                    await asyncio.sleep(0.2)
                    await admin.alter_group_offsets("g", {committed: offset})
            offsets = []
            for node_id, count in zip(brokers, (2, 1, 3), strict=True):
                await assert_refused(1)
                offsets.append(await delete_oldest_segments(world, node_id, count, topic))
            for node_id in brokers:
                leave_free(world.nodes[node_id], PLENTY_BYTES)
            for offset in (offsets[1] + 1, -1):
                await assert_refused(offset)
            assert await admin.delete_records({where: offsets[1]}) == {where: offsets[1]}
            await world.until(lambda: not any(damaged(world, each) for each in brokers))
            await assert_refused(offsets[1] + 1)
            if topic == "t":
                assert await world.read(offsets[1], COUNT) == VALUES[offsets[1] :]
            else:
                assert await admin.list_group_offsets("g") == {committed: 5}

    settings = {"offsets.topic.num.partitions": "1", "log.cleaner.backoff.ms": "600000"}
    run(scenario, SETTINGS | settings, {"cleanup.policy": "compact"})


def test_compacted_topic_keeps_the_records_of_a_replica_that_is_down():
    async def scenario(world, first, second, third):
        await world.stop(third)
        for node_id in (first, second):
            offset = await delete_oldest_segments(world, node_id, 1)
        async with Admin(world.cluster.bootstrap) as admin:
            with pytest.raises(BrokerError) as raised:
                await admin.delete_records({TopicPartition("t", 0): offset})
        assert raised.value.code is ErrorCode.POLICY_VIOLATION
        await world.start(third)
        await asyncio.sleep(3)
        assert (world.log(third).log_start_offset, damage_of(world.log(third))) == (0, "")

    run(scenario, SETTINGS | {"log.cleaner.backoff.ms": "600000"}, {"cleanup.policy": "compact"})


def test_leader_that_reports_no_damage_is_tried_again_once_the_records_are_deleted():
    """Apache Kafka neither reports damage nor hands over, so only a failed copy reveals it."""

    async def scenario(world, leader, follower, third):
        await world.stop(third)
        image = world.cluster.metadata.image
        partition = world.replicas(follower).partition("t", 0)
        find_start = partial(offset_after_missing_start, partition.log)
        replica = DamagedReplica(partition, image, 0, find_start)
        replica.copy_failed(leader, offset=10, now_ms=0)
        replica.peer_reported(leader, image.brokers[leader].epoch, PeerReport(is_damaged=False))
        assert not replica.should_step_aside()
        assert replica.next_state(86_400_000, is_turn_free=True) is RepairState.NO_COPY
        world.log(follower).advance_log_start(11)
        assert replica.next_state(86_400_000, is_turn_free=True) is RepairState.WAITING
        assert replica.should_step_aside()

    run(scenario, SETTINGS)


def test_needed_replicas_leave_the_isr_one_at_a_time():
    async def scenario(world, first, second, third):
        def count_absent(image, _):
            states = image.topics["many"].partitions.values()
            absent.append(sum(second not in each.isr for each in states))

        async with Admin(world.cluster.bootstrap) as admin:
            assignments = {index: [first, second] for index in range(5)}
            await admin.create_topic(NewTopic("many", assignments=assignments, configs=CONFIGS))
        async with Producer(world.cluster.bootstrap) as producer:
            for index in assignments:
                await producer.send("many", VALUES[0], partition=index)
        await world.stop(second)
        for index in assignments:
            ((path, _),) = world.nodes[second].segments(f"many-{index}")
            world.rewrite(second, path, lambda data: data[:100])
        leave_free(world.nodes[second], RESERVE_BYTES * 6 // 5)
        await world.start(second)
        await asyncio.sleep(3)
        assert len(damaged(world, second)) == 5
        absent = []
        world.cluster.metadata.after.append(count_absent)
        leave_free(world.nodes[second], PLENTY_BYTES)
        await world.until(lambda: not damaged(world, second) and not absent[-1])
        assert 1 <= max(absent) <= 2, "only the previous replica may still be catching up"

    run(scenario, SETTINGS)


def test_broker_with_many_damaged_replicas_asks_less_often():
    assert [pause_after_report_s(count) for count in (1, 200, 10_000)] == [0.2, 1, 5]


@pytest.mark.parametrize("unreadable_count", [2, 3])
def test_copy_that_meets_an_unreadable_segment_takes_no_directory_offline(unreadable_count):
    async def scenario(world, leader, follower, third):
        for node_id in (leader, follower, third)[:unreadable_count]:
            fault = Fault("pread", world.segment(node_id, 1), errno.EIO, 0, None)
            world.nodes[node_id].disk.faults.append(fault)
        # The follower's background check is the first to get there.
        with pytest.raises(CorruptLogError):
            await anext(
                SegmentCheck(log := world.log(follower), log.segments.base_offsets[1]).blocks()
            )
        await asyncio.sleep(10)
        assert all(node.is_serving for node in world.nodes.values())
        await asyncio.wait_for(world.write([b"later"]), 1)
        assert world.replicas(leader).repairs.repaired_count or damaged(world, leader)
        if unreadable_count == 2:
            assert await world.read() == VALUES

    run(scenario, SETTINGS)
