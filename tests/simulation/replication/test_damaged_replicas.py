"""A damaged replica repairs itself from the others, and never damages them.

See docs/design/replication.md#damage-and-repair.
"""

import asyncio
import errno
import itertools
from contextlib import closing
from functools import partial

import pytest
from simulation.damage_world import COUNT, NO_CHECK, VALUES, run

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.records.varint import varint
from minikafka.runtime.disk.write_errors import lost_write
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.metadata.directory_ids import DAMAGED
from minikafka.server.replication.repair.damaged_replica import RepairState
from minikafka.sim.combined.file_actions import write_files
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, WITHIN_RESERVE_BYTES, leave_free
from minikafka.sim.mount import Mount
from minikafka.sim.transactions.client import Call, ProtocolClient
from minikafka_client import Admin, Consumer, CorruptData, Producer, ResourceType, TopicPartition

EARLY_CHECK = {"log.initial.task.delay.ms": "6000"}
"""The only round of the background check begins soon after a scenario has damaged its files."""
STARTS = "/data/log-start-offset-checkpoint"


def zero_tail(data):
    return data[:-1000] + bytes(1000)


def states(world, node_id):
    return [each.state for each in world.replicas(node_id).repairs]


def test_last_in_sync_replica_with_a_lost_tail_does_not_truncate_the_others(caplog):
    async def scenario(world, first, *others):
        await world.stop(*others, first)
        assert world.partition.elr == [first]
        world.rewrite(first, world.segment(first, -1), zero_tail)
        await world.start(first)
        assert (world.partition.leader, world.log(first).log_end_offset) == (first, COUNT)
        await world.start(*others)
        await world.assert_all_intact()

    run(scenario, NO_CHECK, {"min.insync.replicas": "1"})
    assert "storage repair" not in caplog.text


@pytest.mark.parametrize("is_unclean_allowed", [False, True])
def test_damaged_replica_waits_for_an_offline_eligible_one(is_unclean_allowed):
    async def scenario(world, first, second, third):
        await world.stop(third, second, first)
        world.rewrite(first, world.segment(first, -1), zero_tail)
        epoch = world.partition.leader_epoch
        await world.start(first)
        await asyncio.sleep(5)
        assert (world.partition.leader_epoch > epoch) == is_unclean_allowed
        await world.start(second, third)
        await world.assert_all_intact()

    run(scenario, NO_CHECK, {"unclean.leader.election.enable": str(is_unclean_allowed).lower()})


def test_consumer_that_meets_damage_waits_briefly_and_sees_no_error():
    async def scenario(world, first, *_):
        await world.stop(first)
        world.flip(first, 1)
        await world.start(first)
        await world.cluster.recover()
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.elect_leaders([TopicPartition("t", 0)])
        await world.until(lambda: world.partition.leader == first)
        async with asyncio.timeout(2):
            assert await world.read() == VALUES
        await world.assert_all_intact()
        assert world.replicas(first).repairs.repaired_count == 1

    run(scenario, NO_CHECK)


def test_former_leader_sends_consumers_away_from_its_damage():
    async def scenario(world, first, *_):
        async def fetch(offset, **fields):
            wanted = FetchPartition(fetch_offset=offset, partition_max_bytes=1000)
            request = FetchRequest(topics=[FetchTopic(topic="t", partitions=[wanted])], **fields)
            response = await client.call_at(first, Call(None, request, 11, lambda _: 0))
            data = response.responses[0].partitions[0]
            return data.error_code, data.preferred_read_replica, bool(data.records)

        await world.stop(first)
        world.flip(first, 0)
        leave_free(world.nodes[first], reserve_bytes * 6 // 5)  # There is no room for a repair.
        await world.start(first)
        await world.until(lambda: states(world, first) and first not in world.partition.isr)
        with closing(ProtocolClient(world.cluster, "careless")) as client:
            assert await fetch(2) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, -1, False)
            assert await fetch(2, rack_id="r") == (0, world.partition.leader, False)
            assert await fetch(2, replica_id=-2) == (ErrorCode.KAFKA_STORAGE_ERROR, -1, False)
            assert await fetch(COUNT - 1) == (0, -1, True)

    selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    reserve_bytes = 10 << 20
    reserve = {"minikafka.disk.reserve.bytes": str(reserve_bytes)}
    run(scenario, EARLY_CHECK | reserve | {"replica.selector.class": selector})


@pytest.mark.parametrize("intact", range(3))
def test_two_damaged_replicas_are_repaired_from_the_third(intact):
    async def scenario(world, *brokers):
        damaged = [each for each in brokers if each != brokers[intact]]
        for number, node_id in enumerate(damaged):
            world.flip(node_id, number)
        await world.until(lambda: all(world.replicas(n).repairs.repaired_count for n in damaged))
        await world.assert_all_intact()

    run(scenario, EARLY_CHECK)


def test_three_damaged_replicas_keep_their_data_and_accept_writes(caplog):
    async def scenario(world, *brokers):
        for number, node_id in enumerate(brokers):
            world.flip(node_id, number)
        before = {each: world.nodes[each].durable_batches("t-0") for each in brokers}
        await world.until(lambda: "minikafka storage repair /data/t-0" in caplog.text, 90)
        epoch = world.partition.partition_epoch
        await asyncio.sleep(15)
        assert (len(world.partition.isr), world.partition.partition_epoch) == (3, epoch)
        await world.write([b"later"])
        assert await world.read(COUNT - 1, COUNT + 1) == [VALUES[-1], b"later"]
        assert all(world.nodes[n].durable_batches("t-0").startswith(before[n]) for n in brokers)

    run(scenario, EARLY_CHECK)


def test_repair_makes_the_leader_notice_damage_in_data_that_it_wrote_itself(caplog):
    async def scenario(world, first, second, _):
        await world.stop(second)
        world.rewrite(second, world.segment(second, -1), zero_tail)
        world.flip(first, 0)
        await world.start(second)
        await world.until(lambda: world.replicas(first).repairs.repaired_count)
        await world.assert_all_intact()

    run(scenario, NO_CHECK, {"internal.segment.bytes": "1000000"})
    assert "storage repair" not in caplog.text


def test_deleted_key_is_compacted_away_again_after_older_segments_are_restored():
    async def scenario(world, _, follower, __):
        node = world.nodes[follower]
        stored_value = varint(len(VALUES[0])) + VALUES[0]

        def has_deleted_value():
            return stored_value in node.disk.mount().read_bytes(world.segment(follower, 0))

        active = world.segment(follower, -1).removesuffix("log")
        backup = node.copy_files("/data/t-0")
        async with Producer(world.cluster.bootstrap) as producer:
            await producer.send("t", None, key=VALUES[0][:2])
        await world.write(VALUES[30:])
        await world.until(lambda: not has_deleted_value())
        await asyncio.sleep(3)
        await world.stop(follower)
        write_files(node, {path: backup[path] for path in backup if not path.startswith(active)})
        assert has_deleted_value()
        await world.start(follower)
        await world.until(lambda: not has_deleted_value())
        assert not world.replicas(follower).repairs.repaired_count

    configs = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"}
    run(scenario, NO_CHECK | {"log.cleaner.backoff.ms": "500"}, configs)


def remove_files(world, node_id, path):
    mount, (directory, _, name) = world.nodes[node_id].disk.mount(), path.rpartition("/")
    for each in mount.listdir(directory):
        if each.startswith(name.removesuffix("log")):
            mount.unlink(f"{directory}/{each}")


DAMAGE = {
    "zeroed": lambda world, node_id, path: world.rewrite(
        node_id, path, lambda old: bytes(len(old))
    ),
    "emptied": lambda world, node_id, path: world.rewrite(node_id, path, lambda _: b""),
    "missing": lambda world, node_id, path: world.nodes[node_id].disk.mount().unlink(path),
    "missing with its indexes": remove_files,
}


@pytest.mark.parametrize("kind", DAMAGE)
@pytest.mark.parametrize("number", [0, 1, -1], ids=["first", "second", "last"])
def test_only_replica_serves_the_rest_and_expires_the_damage(kind, number):
    async def scenario(world, only):
        bounds = [*world.log(only).segments.base_offsets, COUNT]
        start, end = list(itertools.pairwise(bounds))[number]
        await world.stop(only)
        DAMAGE[kind](world, only, world.segment(only, number))
        (committed,) = world.cluster.partitions.logs.values()
        committed.at_risk(start, 0)  # An empty batch takes the place of a lost end.
        await world.start(only)
        await world.write([b"later"])
        assert await world.read(0, start) == VALUES[:start]
        if number != 1 and kind != "zeroed":  # The log has lost its start or its end.
            log, rest = world.log(only), [*VALUES[:start], *VALUES[end:], b"later"]
            first = log.log_start_offset
            assert (first, log.log_end_offset) == (0 if start else end, COUNT + 1)
            assert damage_of(log) == ""
            assert await world.read(first, first + len(rest)) == rest
            return
        with pytest.raises(CorruptData):
            await world.read(start, end)
        assert await world.read(end, COUNT + 1) == [*VALUES[end:], b"later"]
        await world.stop(only)
        await world.start(only)
        assert states(world, only) == [RepairState.NO_COPY]
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.alter_configs(ResourceType.TOPIC, "t", {"retention.ms": "1"})
        await world.until(lambda: not states(world, only), 60)
        assert world.log(only).log_start_offset == COUNT + 1

    run(scenario, NO_CHECK, topology="1")


def test_only_replica_skips_old_segments_that_are_deleted_while_it_runs():
    async def scenario(world, only):
        log = world.log(only)
        first = log.segments.base_offsets[2]
        for segment in log.segments.all[:2]:
            segment.close()  # An open file would stay readable.
            remove_files(world, only, world.segment(only, 0))
        async with Consumer(world.cluster.bootstrap, "t", start="earliest") as consumer:
            assert (await anext(aiter(consumer))).offset == first
        assert (log.lost_offsets, states(world, only)) == ([range(first)], [])
        await world.until(lambda: log.segments.base_offsets[0] == first, 400)

    run(scenario, NO_CHECK, topology="1")


def test_repair_finishes_although_flushing_the_copy_outlasts_the_socket_timeout(caplog):
    async def scenario(world, _, second, __):
        world.nodes[second].disk.flush_s = 0.3
        world.flip(second, 1)
        await world.until(lambda: world.replicas(second).repairs.repaired_count, 40)
        await world.assert_all_intact()

    caplog.set_level("INFO", "minikafka.replicas")
    run(scenario, EARLY_CHECK | {"replica.socket.timeout.ms": "600"})
    assert "was interrupted" not in caplog.text


def test_repair_waits_for_space_above_the_reserve():
    async def scenario(world, _, second, __):
        await world.stop(second)  # A checkpoint would free the space of its journal.
        await world.start(second)
        leave_free(world.nodes[second], WITHIN_RESERVE_BYTES)
        world.flip(second, 1)
        await world.until(lambda: states(world, second) == [RepairState.NO_SPACE])
        used = world.nodes[second].disk.used
        await asyncio.sleep(10)
        assert world.nodes[second].disk.used - used < 10_000
        assert world.partition.directory_of(second) == DAMAGED
        leave_free(world.nodes[second], PLENTY_BYTES)
        await world.assert_all_intact()

    run(scenario, EARLY_CHECK)


@pytest.mark.parametrize("power", [False, True])
@pytest.mark.parametrize("operation", range(1, 7))
def test_crash_while_the_copy_replaces_the_log_leaves_one_of_them(operation, power):
    async def scenario(world, _, second, __):
        node = world.nodes[second]

        def crash_soon(name, path):
            if name == "rename" and path.endswith("/t-0"):
                node.disk.before_change.clear()
                node.disk.crash_at(operation, power=power)

        node.disk.before_change.append(crash_soon)
        world.flip(second, 1)
        await world.until(node.down.is_set)
        await world.stop(_, __)
        await world.start(second)
        assert world.log(second).log_end_offset > COUNT // 2
        await world.start(_, __)
        await asyncio.sleep(5)
        await world.assert_all_intact()

    run(scenario, EARLY_CHECK)


def test_wrong_clock_of_a_follower_deletes_nothing():
    async def scenario(world, first, second, _):
        world.nodes[second].machine.wall_offset_s += 30 * 86_400
        await asyncio.sleep(6)
        world.nodes[second].machine.wall_offset_s -= 30 * 86_400
        await world.stop(first)
        assert world.partition.leader == second
        await world.start(first)
        await world.assert_all_intact()

    run(scenario, EARLY_CHECK)


def test_followers_remove_the_records_that_the_leader_has_expired():
    async def scenario(world, *brokers):
        await world.until(lambda: not any(world.log(n).segments.size_bytes for n in brokers), 30)

    run(scenario, EARLY_CHECK, {"retention.ms": "10000"})


@pytest.mark.parametrize(
    "change",
    [lambda data: data.replace(b"t 0 10", b"t 0 50"), lambda _: b"0\n1\nt 0 50\n"],
    ids=["wrong checksum", "no checksum"],
)
def test_damaged_start_offset_deletes_nothing(change):
    async def scenario(world, first, second, third):
        async with Admin(world.cluster.bootstrap) as admin:
            await admin.delete_records({TopicPartition("t", 0): 10})
        await world.stop(third, second, first)
        world.rewrite(first, STARTS, change)
        await world.start(first)
        await world.start(second, third)
        await world.cluster.recover()
        assert await world.read(10) == VALUES[10:]
        assert [world.log(each).log_start_offset for each in (first, second, third)] == 3 * [10]

    run(scenario)


async def rejoin_an_unclean_leader(world, first, second, third):
    await world.stop(third)
    await world.write([b"only on two replicas"])
    await world.cluster.until(5, lambda: "" if world.partition.isr == [first, second] else "no")
    await asyncio.sleep(1)
    await world.stop(second, first)
    await world.start(third)
    await world.until(lambda: world.partition.leader == third)
    await world.start(second)
    await world.until(lambda: second in world.partition.isr)


def test_follower_saves_the_committed_records_that_an_unclean_leader_lacks(caplog):
    async def scenario(world, first, second, third):
        await rejoin_an_unclean_leader(world, first, second, third)
        files = world.nodes[second].copy_files("/data/t-0")
        [(path, data)] = [each for each in files.items() if each[0].endswith(".cut")]
        assert b"only on two replicas" in data
        assert f"offsets {COUNT} to {COUNT}, so this replica removes them too" in caplog.text
        assert f"they are saved in {path}" in caplog.text

    run(scenario, configs={"unclean.leader.election.enable": "true"})


@pytest.mark.parametrize("is_full", [False, True])
def test_repair_keeps_the_saved_records_of_the_old_log(monkeypatch, is_full):
    def rename_if_there_is_room(disk, source, target):
        if is_full and source.endswith(".cut"):
            raise OSError(errno.ENOSPC, "full")
        rename(disk, source, target)

    def saved(node):
        return {path: data for path, data in node.copy_files("/data").items() if ".cut" in path}

    async def scenario(world, first, second, third):
        await rejoin_an_unclean_leader(world, first, second, third)
        node = world.nodes[second]
        before = saved(node)
        await world.stop(second)
        world.rewrite(second, world.segment(second, -1), zero_tail)
        await world.start(second)
        await world.until(lambda: world.replicas(second).repairs.repaired_count)
        await asyncio.sleep(65)  # The old log is removed.
        names = node.disk.mount().listdir("/data")
        assert sum(name.startswith("t-0.") for name in names) == is_full
        assert len(before) == 1
        assert list(saved(node).values()) == list(before.values())
        assert is_full or saved(node) == before

    rename = Mount.rename
    monkeypatch.setattr(Mount, "rename", rename_if_there_is_room)
    run(scenario, configs={"unclean.leader.election.enable": "true"})


def test_follower_truncates_without_a_copy_that_a_full_disk_has_lost(caplog, monkeypatch):
    async def lose_copies(disk, paths):
        if paths and paths[0].endswith(".cut"):
            raise lost_write(OSError(errno.ENOSPC, "full"), paths[0])
        await sync_paths(disk, paths)

    async def scenario(world, first, second, third):
        await rejoin_an_unclean_leader(world, first, second, third)
        assert not any(".cut" in path for path in world.nodes[second].copy_files("/data/t-0"))
        assert "they could not all be saved" in caplog.text

    sync_paths = Mount.sync_paths
    monkeypatch.setattr(Mount, "sync_paths", lose_copies)
    run(scenario, configs={"unclean.leader.election.enable": "true"})


def test_slow_copy_of_a_running_node_serves_its_groups_and_consumers():
    async def read_and_commit(world, count):
        options = {"group_id": "g", "start": "earliest"}
        async with Consumer(world.cluster.bootstrap, "t", **options) as consumer:
            records = aiter(consumer)
            return [(await anext(records)).value for _ in range(count)]

    async def scenario(world, only):
        await read_and_commit(world, 11)  # The last record is unfinished, so it is not committed.
        disk = world.nodes[only].disk
        mount = disk.mount()
        folders = ["/data/t-0", "/data/__consumer_offsets-0"]
        paths = [f"{folder}/{name}" for folder in folders for name in mount.listdir(folder)]
        copied = {path: mount.read_bytes(path) for path in paths}
        await world.write(VALUES)
        await read_and_commit(world, 10)
        await world.stop(only)  # The copy reads the recovery points last.
        mount = disk.mount()
        mount.unlink("/data/.kafka_cleanshutdown")
        for folder in folders:
            for name in mount.listdir(folder):
                mount.unlink(f"{folder}/{name}")
        for path, data in copied.items():
            mount.replace_atomically_now(path, data)
        for committed in world.cluster.partitions.logs.values():
            committed.at_risk(0, 0)
        await world.start(only)
        await world.write([b"later"])
        assert world.log(only).log_end_offset == 2 * COUNT + 1
        assert await read_and_commit(world, COUNT - 9) == [*VALUES[10:], b"later"]

    offsets = {"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1"}
    run(scenario, NO_CHECK | offsets, topology="1")


def test_damage_gets_a_retriable_error_while_the_files_cannot_be_examined():
    async def scenario(world, only):
        world.flip(only, 0)
        await world.until(lambda: states(world, only))
        replicas, corrupt = world.replicas(only), KafkaError(ErrorCode.CORRUPT_MESSAGE)
        error_for = partial(replicas.repairs.error_for_client, replicas.partition("t", 0))
        world.nodes[only].disk.fail("scan", world.segment(only, 0))
        assert error_for(corrupt).code is ErrorCode.KAFKA_STORAGE_ERROR
        assert error_for(corrupt) is corrupt

    run(scenario, EARLY_CHECK, {"min.insync.replicas": "1"}, topology="1")
