"""A log's checkpointed offsets follow it through truncation, moves, deletion and failures."""

import asyncio
import errno
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest
from harness.waiting import eventually
from unit.log.making import NOW_MS, append, batch, settings, stored
from unit.replication.conftest import BrokerReplicas
from unit.replication.test_alter_log_dirs import directory_of, move, until_moved

from minikafka.records.crc import crc32c
from minikafka.runtime.slices import slices_of
from minikafka.runtime.tasks import Scope
from minikafka.server.log.formats.checkpoints import (
    CLEANER_OFFSETS,
    HIGH_WATERMARKS,
    LOG_START_OFFSETS,
    RECOVERY_POINTS,
    decode_offsets,
    verify_checksum,
    with_checksum,
)
from minikafka.sim.disk import SimDisk
from minikafka.sim.errors import ProcessGone

KEY = ("t", 0)
FILES = (RECOVERY_POINTS, LOG_START_OFFSETS, HIGH_WATERMARKS, CLEANER_OFFSETS)
SAVED = [70, 3, 50, 40]
NOTHING = [None] * 4
FAILURES = pytest.mark.parametrize("failure", ["kill", "power", "full"])


class Node(BrokerReplicas):
    """A follower with two directories. `fill` gives it a log with gaps and the offsets `SAVED`."""

    def __init__(self, seed=0):
        self.device = SimDisk(seed)
        super().__init__(Path("/sim"), 2, self.device.mount())
        for path in ("/", "/sim"):
            self.disk.fsync_dir_now(path)

    @property
    def log(self):
        return self.replicas.partition(*KEY).log

    @property
    def directory(self):
        return self.replicas.log_manager.directory_of(*KEY)

    def new_topic(self):
        return self.topic_records("t", replicas=(2, 1), directories=self.directory_ids[:1] * 2)

    async def fill(self):
        self.commit(*self.new_topic())
        self.log.settings = settings(segment_bytes=300)  # Each segment holds one batch.
        await self.directory.checkpoints.record_gaps(self.log)
        for offset in (0, 20, 40, 60):
            self.log.append_replicated(batch(10, base_offset=offset, leader_epoch=0), NOW_MS)
        self.replicas.partition(*KEY).follow_high_watermark(50)
        self.log.advance_log_start(3)
        await self.log.flush()
        await self.directory.checkpoints.record_compaction(self.log, 40)
        await self.checkpoint()
        assert self.saved() == SAVED
        return self

    def grow(self):
        """Extend the sealed part of the log beyond all offsets in `SAVED`."""
        self.log.settings = settings()
        append(self.log, batch(100))
        self.log.roll(NOW_MS)

    async def checkpoint(self):
        checkpoints = self.directory.checkpoints
        await checkpoints.write_log_start_offsets()
        await checkpoints.write_recovery_points()
        await checkpoints.write_high_watermarks(self.replicas.high_watermarks([KEY]))

    def saved(self, number=0):
        paths = [f"{self.paths[number]}/{name}" for name in FILES]
        return [
            decode_offsets(self.disk.read_bytes(path)).get(KEY) if self.disk.exists(path) else None
            for path in paths
        ]

    def crash(self, power=False):
        self.device.crash(power)
        self.replicas._full_directories.close()  # A dead process runs no timers.
        self.disk = self.device.mount()
        self.replicas = self.fresh_replicas()
        self.replicas.load()


async def after_each_failure(failure, change):
    """Run `change` with a failure at each disk operation in turn, and yield the restarted nodes."""
    for number in count(1):
        node = await Node(number).fill()
        device, at = node.device, node.device.operations + number

        def fill_disk(operation, *_, device=device, at=at):
            if device.operations == at and operation in ("create", "append", "mkdir"):
                device.fail(operation, error=errno.ENOSPC)

        if failure == "full":
            device.note = fill_disk
        else:
            device.crash_at(number, power=failure == "power", moment="after")
        with suppress(ProcessGone, OSError):
            await change(node)
        is_last, device.note = device.operations < at, lambda *_: None
        node.crash(failure == "power")
        yield node
        if is_last:
            return


@FAILURES
async def test_moved_log_keeps_its_records_and_offsets(failure):
    async def change(node):
        scope = Scope("moves", lambda name, error: None)
        node.replicas.on_misplaced = lambda *_: node.change(
            "t", directories=node.directory_ids[1:] * 2
        )
        node.replicas.alter_log_dirs.start(scope)
        move(node, 1)
        await until_moved(node)

    records, directories = stored((await Node().fill()).log), set()
    async for node in after_each_failure(failure, change):
        directories.add(number := directory_of(node))
        assert (node.saved(number), node.saved(1 - number)) == (SAVED, NOTHING)
        assert (stored(node.log), node.log.log_start_offset) == (records, 3)
        assert node.replicas.partition(*KEY).high_watermark == 50
        assert node.device.surely(f"{node.log.directory}/partition.metadata")
    assert directories == {0, 1}


@FAILURES
@pytest.mark.parametrize("is_down", [False, True])
async def test_recreated_topic_inherits_nothing(failure, is_down):
    async def change(node):
        if is_down:
            node.replicas.publish = lambda *_: None
        node.commit(node.delete_records("t"), *node.new_topic())
        if is_down:
            await node.restart(clean=False)
        if node.directory:
            node.grow()

    async for node in after_each_failure(failure, change):
        assert node.saved() == NOTHING
        assert (node.log.log_start_offset, node.log.gaps.are_allowed) == (0, False)


@FAILURES
@pytest.mark.parametrize("method", ["truncate_log", "truncate_log_fully"])
async def test_records_after_a_truncation_are_not_flushed_committed_or_compacted(failure, method):
    async def change(node):
        await getattr(node.directory, method)(*KEY, 25 if method == "truncate_log" else 20)
        node.grow()

    async for node in after_each_failure(failure, change):
        assert node.log.gaps.are_allowed
        assert node.log.log_end_offset == 70 or max(node.saved()) <= 20
    # A power failure can also keep the deletion of the old segments, and lose the new one.
    flushed = 20 if method == "truncate_log" else 0
    is_empty = node.log.log_end_offset == 3
    assert node.saved() == ([0, 3, 3, 0] if is_empty else [flushed, 3, 20, 20])


@pytest.mark.parametrize("method", ["truncate_log", "truncate_log_fully"])
async def test_nothing_counts_as_flushed_once_all_segments_are_discarded(method):
    node = await Node().fill()
    node.log.advance_log_start(40)
    node.log.delete_old_segments(NOW_MS, 50)
    await getattr(node.directory, method)(*KEY, 10)
    assert (node.log.log_end_offset, node.saved()[0]) == (10, 0)
    await node.checkpoint()
    assert node.saved()[0] == 0


async def test_periodic_checkpoints_do_not_starve_or_undo_a_truncation():
    node = await Node().fill()
    truncation = asyncio.ensure_future(node.directory.truncate_log(*KEY, 20))
    for _ in range(10):
        if node.log.log_end_offset == 70:
            await node.directory.checkpoints.write_high_watermarks({KEY: 50})
    assert truncation.done()
    assert node.saved() == [20, 3, 20, 20]


async def test_waiting_checkpoint_does_not_reach_a_recreated_topic(simulated):
    simulated.create("t")
    checkpoints = simulated.replicas.log_manager.directory_of(*KEY).checkpoints

    async def recreate():
        simulated.commit(simulated.delete_records("t"), *simulated.topic_records("t"))

    await asyncio.gather(checkpoints.write_high_watermarks({KEY: 5}), recreate())
    assert not decode_offsets(simulated.disk.read_bytes(f"{simulated.paths[0]}/{HIGH_WATERMARKS}"))


async def test_deleted_log_leaves_no_entries():
    node = await Node().fill()
    directory = node.directory
    node.commit(node.delete_records("t"))
    await directory.purge(0)
    assert node.saved() == NOTHING


async def test_log_that_cannot_be_opened_keeps_its_offsets_and_is_recovered_later():
    node = await Node().fill()
    node.device.fail("scan", node.log.directory, error=errno.EMFILE, times=None)
    node.crash()
    assert not node.directory.logs
    node.create("other", directories=node.directory_ids[:1])
    await node.directory.checkpoints.record_gaps(node.directory.logs["other", 0])
    await node.checkpoint()
    node.device.heal()
    await node.restart(clean=True)
    assert (node.saved(), node.log.log_start_offset) == (SAVED, 3)
    assert not node.directory.was_clean


async def test_missing_log_finds_its_offsets_when_it_is_restored():
    node = await Node().fill()
    path = node.log.directory
    node.disk.rename(path, "/sim/elsewhere")
    node.crash()
    await node.close(clean=True)
    node.disk.rename("/sim/elsewhere", path)
    node.crash()
    assert (node.saved(), node.log.log_start_offset, node.log.log_end_offset) == (SAVED, 3, 70)


async def test_offsets_that_cannot_belong_to_the_log_are_corrected_at_startup():
    node = await Node().fill()
    for name in (RECOVERY_POINTS, HIGH_WATERMARKS, CLEANER_OFFSETS):
        node.disk.replace(f"{node.paths[0]}/{name}", b"0\n1\nt 0 500\n")
    node.crash()
    assert node.saved() == [70, 3, 70, 0]


async def test_compaction_starts_over_if_a_digit_of_the_cleaner_offset_has_changed():
    node = await Node().fill()
    path = f"{node.paths[0]}/{CLEANER_OFFSETS}"
    node.disk.replace(path, node.disk.read_bytes(path).replace(b"t 0 40", b"t 0 41"))
    node.crash()
    assert node.directory.checkpoints.first_dirty(node.log) == 0
    assert node.log.gaps.are_allowed


OLD_FORM = b"0\n2\nt 0 40\n#crc32c 0 %d\n" % crc32c(b"t 0 40\n")


@pytest.mark.parametrize(
    ("data", "first_dirty"),
    [
        pytest.param(OLD_FORM, 40, id="earlier release"),
        pytest.param(OLD_FORM.replace(b"t 0 40", b"t 0 41"), 0, id="earlier release, wrong digit"),
        pytest.param(b"0\n2\n#crc32c 0 7\nt 0 40\n", 40, id="entry moved by Kafka"),
        pytest.param(with_checksum(b"0\n1\nt 0 40\n", b"#0123abcd"), 40, id="copied"),
        pytest.param(with_checksum(b"0\n0\n"), 0, id="nothing compacted"),
        pytest.param(b"0\n3\n#crc32c 0 7\n", 0, id="damaged"),
    ],
)
async def test_no_cleaner_entry_is_in_two_directories_after_a_start(data, first_dirty):
    node = await Node().fill()
    paths = [f"{path}/{CLEANER_OFFSETS}" for path in node.paths]
    node.disk.replace(paths[0], data)
    node.disk.replace(paths[1], data if first_dirty else with_checksum(b"0\n0\n"))
    node.crash()
    await node.close(clean=True)
    files = [node.disk.read_bytes(path) for path in paths]
    names = [line.rpartition(b" ")[0] for file in files for line in file.splitlines()[2:]]
    assert len(names) == len(set(names))
    assert b"#crc32c 0" not in names
    assert list(map(verify_checksum, files)) == [True, True]
    assert decode_offsets(files[0]).get(KEY, 0) == first_dirty


async def test_clean_stop_corrects_the_entry_that_a_full_disk_kept_at_startup():
    node = await Node().fill()
    path = f"{node.paths[0]}/{CLEANER_OFFSETS}"
    written = node.disk.read_bytes(path)
    node.disk.replace(path, OLD_FORM)
    node.device.fail("create", path, error=errno.ENOSPC, times=None)
    node.crash()
    assert node.disk.read_bytes(path) == OLD_FORM
    node.device.heal()
    await node.close(clean=True)
    assert node.disk.read_bytes(path) == written


async def test_failed_move_leaves_no_cleaner_offset_in_its_target():
    node = await Node().fill()
    await copy_to_second_directory(node)
    node.device.fail("create", f"{node.paths[1]}/{CLEANER_OFFSETS}", error=errno.ENOSPC)
    node.change("t", directories=node.directory_ids[1:] * 2)
    await until_moved(node)
    await node.close(clean=True)
    assert (node.saved(0)[3], node.saved(1)[3]) == (40, None)


async def test_cleaner_offset_of_a_missing_log_goes_when_another_directory_replaces_it():
    node = await Node().fill()
    node.disk.rename(node.log.directory, "/sim/elsewhere")
    node.crash()
    manager = node.replicas.log_manager
    manager.open_log(manager.online_directories[1], node.image.topics["t"], 0, settings())
    await node.close(clean=True)
    assert node.saved(0)[3] is None


async def test_gaps_are_accepted_if_a_move_left_the_cleaner_offset_behind():
    node = await Node().fill()
    node.disk.rename(node.log.directory, f"{node.paths[1]}/t-0")
    for _ in range(2):
        node.crash()
        assert (node.log.log_end_offset, node.saved(1)[3], node.saved(0)) == (70, 0, NOTHING)


async def copy_to_second_directory(node):
    """Start a move, and return when it waits for the controller."""
    reported = asyncio.Event()
    node.replicas.on_misplaced = lambda *_: reported.set()
    node.replicas.alter_log_dirs.start(Scope("moves", lambda name, error: None))
    move(node, 1)
    await reported.wait()


async def test_truncation_during_a_move_lowers_the_cleaner_offset_of_the_copy():
    node = await Node().fill()
    await copy_to_second_directory(node)
    await node.directory.truncate_log(*KEY, 20)
    node.grow()
    node.grow()
    node.change("t", directories=node.directory_ids[1:] * 2)
    await until_moved(node)
    assert node.saved(1)[3] <= 20


async def test_copy_frees_the_segments_that_the_original_has_deleted():
    node = await Node().fill()
    node.log.settings = settings(segment_bytes=300, file_delete_delay_ms=0)
    await copy_to_second_directory(node)
    copy = node.replicas.alter_log_dirs.copy_of(node.log)
    node.log.advance_log_start(20)
    for _ in range(5):
        node.grow()
    node.change("t", directories=node.directory_ids[1:] * 2)
    await eventually(lambda: copy.log_end_offset >= 300, interval_s=0)
    assert not [name for name in node.disk.listdir(copy.directory) if "0" * 20 in name]
    await until_moved(node)


async def test_recreating_many_partitions_rewrites_a_checkpoint_once(simulated, sim_disk):
    async def commit_with_new_topic(*records):
        simulated.commit(*records, *simulated.topic_records("t", 100))
        await eventually(lambda: len(simulated.replicas) == 100, interval_s=0)

    await commit_with_new_topic()
    directory, calls = simulated.replicas.log_manager.directory_of(*KEY), []
    await directory.checkpoints.write_high_watermarks(dict.fromkeys(directory.logs, 1))
    sim_disk.note = lambda operation, path, *_: calls.append((operation, HIGH_WATERMARKS in path))
    with slices_of(0):
        await commit_with_new_topic(simulated.delete_records("t"))
    assert calls.count(("fsync", True)) == 1


async def test_topic_that_is_recreated_on_a_full_disk_does_not_look_lost():
    node = await Node().fill()
    directory, used = node.directory, node.device.used
    for operation in ("create", "mkdir"):
        node.device.fail(operation, error=errno.ENOSPC, times=None)
    node.commit(node.delete_records("t"), *node.new_topic())
    await directory.purge(2**62)
    assert node.saved() == SAVED
    assert node.device.used < used
    node.device.heal()
    node.crash()
    assert KEY not in node.replicas.log_manager.absent
    assert node.saved() == NOTHING


async def test_one_write_records_the_gaps_of_all_compacted_logs():
    node, names = Node(), ["a", "b", "c"]
    for name in [*names, "plain"]:
        node.create(name, directories=node.directory_ids[:1])
    for name in names:
        node.configure(name, "cleanup.policy", "compact")
    directory = node.replicas.log_manager.directory_of("a", 0)
    await directory.checkpoints.record_gaps(directory.logs["a", 0])
    saved = decode_offsets(node.disk.read_bytes(f"{node.paths[0]}/{CLEANER_OFFSETS}"))
    assert saved == {(name, 0): 0 for name in names}
