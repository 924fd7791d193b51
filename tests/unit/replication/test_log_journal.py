"""Acknowledged records survive crashes through the journal, its checkpoints and its replay."""

import asyncio
import logging
from errno import EACCES, ENOSPC

import pytest
from harness.waiting import eventually
from unit.log.making import batch
from unit.replication.flushing import JOURNAL, Broker, acknowledged, all_flushed, produce

from minikafka.protocol.records.metadata import RemoveTopicRecord
from minikafka.records.batch import walk
from minikafka.server.log.damage.offline_repair import LogRepair
from minikafka.server.log.directories import journal
from minikafka.server.log.directories.journal import Journal
from minikafka.server.log.formats.checkpoints import CLEAN_SHUTDOWN, encode_clean_shutdown
from minikafka.server.log.formats.journal import BLOCK_BYTES
from minikafka.server.log.partition_log import PartitionLog

SEGMENT = f"/d/t-0/{0:020}.log"


@pytest.fixture
async def broker(request):
    started = Broker(getattr(request, "param", ("/d",)), **{"log.flush.interval.messages": "1"})
    yield started
    await started.close()


async def store(broker, name="t", count=1):
    """Produce `count` batches of one record, each in a round of its own."""
    partition = broker.replicas.partition(name, 0)
    for _ in range(count):
        await acknowledged(broker, partition, produce(partition))
    return partition


async def with_flushed_start(broker):
    """Create the topic `t` with two records in its segment, and three more in the journal."""
    broker.topic("t", directory=broker.directory)
    size = (await store(broker, count=2)).log.size_bytes
    await broker.checkpoint()
    await store(broker, count=3)
    return size


def shorten(broker, size, path=SEGMENT):
    file = broker.disk.mount().open(path)
    file.truncate(size)
    file.close()


def end_of(broker, name="t"):
    return broker.replicas.partition(name, 0).high_watermark


def exists(broker, path):
    return broker.disk.mount().exists(path)


def saved_offsets(broker, folder="/d/t-0"):
    mount = broker.disk.mount()
    names = [name for name in mount.listdir(folder) if name.endswith(".journal.cut")]
    data = b"".join(broker.disk.surely(f"{folder}/{name}") for name in names)
    return [header.base_offset for _, header in walk(data)]


def errors(caplog):
    return [each.getMessage() for each in caplog.records if each.levelno >= logging.ERROR]


# -- replay ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(12))
async def test_new_logs_survive_two_power_failures(seed, caplog):
    broker = Broker(seed=seed, **{"log.flush.interval.messages": "1"})
    for name in "abc":
        broker.topic(name)
        await store(broker, name, 3)
    assert not [path for path in broker.fsyncs if path.endswith(".log")]
    for _ in range(2):
        await broker.crash()
        await broker.start()
        assert [end_of(broker, name) for name in "abc"] == [3, 3, 3]
        assert not exists(broker, JOURNAL)
    await broker.close()
    assert errors(caplog) == []


async def test_a_new_log_flushes_its_first_segment_before_a_later_one(broker, monkeypatch):
    """btrfs could otherwise keep only the later one's name, and replay would skip the entries."""
    broker.topic("t")
    partition, mount, rounds = await store(broker), type(broker.directory.disk), []
    flush_together = mount.flush_together

    def record(self, targets):
        rounds.append([getattr(each, "path", each) for each in targets])
        return flush_together(self, targets)

    monkeypatch.setattr(mount, "flush_together", record)
    partition.log.roll(0)
    await all_flushed(broker)
    first, second = rounds
    assert first == [SEGMENT]
    assert f"/d/t-0/{1:020}.log" in second


async def test_logs_are_flushed_after_a_kill_even_if_replay_adds_nothing(broker):
    partition = broker.topic("t", flush_messages="2")
    await acknowledged(broker, partition, produce(partition, 2))
    await all_flushed(broker)
    await acknowledged(broker, partition, produce(partition, 2))
    assert broker.flushed_end(partition) == 2
    await broker.crash(power=False)
    await broker.start()
    assert (broker.flushed_end(partition), exists(broker, JOURNAL)) == (4, False)


async def test_a_zeroed_epoch_file_of_a_new_log_is_no_error(broker, caplog):
    broker.topic("t")
    await store(broker, count=2)
    await broker.crash(power=False)
    broker.disk.mount().replace("/d/t-0/leader-epoch-checkpoint", bytes(8))
    await broker.start()
    assert broker.disk.surely("/d/t-0/leader-epoch-checkpoint") == b"0\n1\n0 0\n"
    assert (end_of(broker), errors(caplog)) == (2, [])


async def test_truncated_records_stay_away(broker):
    await with_flushed_start(broker)
    log = broker.replicas.partition("t", 0).log
    await broker.directory.truncate_log("t", 0, 3)
    assert log.has_outdated_entries
    await all_flushed(broker)
    assert not log.has_outdated_entries
    await broker.crash()
    await broker.start()
    assert end_of(broker) == 3


async def test_batches_after_a_truncation_into_a_gap_survive(broker):
    log = broker.topic("t").log
    await broker.checkpoint()
    log.gaps.are_allowed = True
    for offset in (0, 10):
        log.append_replicated(batch(base_offset=offset, leader_epoch=0), 0)
    log.truncate_to(5)
    await log.flush()
    partition = await store(broker)
    # Recovery would end the log at offset 1, which an entry from offset 5 on does not continue.
    assert broker.flushed_end(partition) == 6
    await store(broker)
    assert (broker.flushed_end(partition), broker.surely_end(partition)) == (6, 7)


@pytest.mark.parametrize("is_short", [False, True])
async def test_a_topic_that_is_recreated_under_its_id_stays_empty(broker, is_short):
    topic_id = broker.topic("t").topic_id
    await store(broker, count=3)
    broker.commit(RemoveTopicRecord(topic_id=topic_id))
    if is_short:
        broker.disk.fail("append", JOURNAL, error=ENOSPC)
    log = broker.topic("t", topic_id).log
    await all_flushed(broker)
    assert log.has_outdated_entries == is_short
    if is_short:
        await broker.checkpoint()
        await broker.age_clock.advance(1_000)
        await all_flushed(broker)
        assert not log.has_outdated_entries
    await broker.crash()
    await broker.start()
    assert end_of(broker) == 0


async def test_a_replaced_log_voids_the_entries_of_its_predecessor(broker):
    await with_flushed_start(broker)
    partition, directory = broker.replicas.partition("t", 0), broker.directory
    old = partition.log
    old.on_flush_due, on_flush_due = None, old.on_flush_due
    old.truncate_to(2)
    old.on_flush_due = on_flush_due
    directory.disk.sync_paths_now(old.close())
    directory.add(copy := old.reopen_at(old.directory, old.producers, old.settings, 0))
    assert broker.surely_end(partition) == 5
    broker.replicas.log_replaced(partition, copy, directory)
    await all_flushed(broker)
    assert broker.surely_end(partition) == 2


@pytest.mark.parametrize("is_short", [False, True])
async def test_entries_behind_a_damaged_round_are_saved(broker, caplog, is_short):
    size = await with_flushed_start(broker)
    await broker.crash(power=False)
    shorten(broker, size)
    broker.disk.flip(f"{JOURNAL}/1", 2 * BLOCK_BYTES + 30)
    if is_short:
        broker.disk.fail("append", f"/d/t-0/{4:020}.", error=ENOSPC)
    await broker.start()
    assert (end_of(broker), exists(broker, JOURNAL)) == (3, is_short)
    await broker.checkpoint()
    assert (saved_offsets(broker), exists(broker, JOURNAL)) == ([4], False)
    damage, saving = errors(caplog)
    assert "journal is damaged" in damage
    assert "from offset 4 on" in saving


@pytest.mark.parametrize("broker", [("/d", "/e")], indirect=True)
async def test_a_missing_log_keeps_the_journals_of_all_directories(broker, caplog):
    size = await with_flushed_start(broker)
    assert broker.topic("u").log.directory == "/e/u-0"
    await store(broker, "u")
    await broker.crash(power=False)
    shorten(broker, size)
    broker.disk.mount().rename("/d/t-0", "/away")
    journals = [JOURNAL, JOURNAL.replace("/d/", "/e/")]
    before = [broker.disk.surely(f"{each}/{name}") for each in journals for name in "01"]
    await broker.start()
    assert "could not be stored yet: t-0." in caplog.text
    assert broker.flushed_end(await store(broker, "u")) == 2
    await broker.checkpoint()
    await broker.stop()
    assert [broker.disk.surely(f"{each}/{name}") for each in journals for name in "01"] == before
    assert not any(exists(broker, f"{path}/{CLEAN_SHUTDOWN}") for path in broker.paths)
    broker.disk.mount().rename("/away", "/e/t-0")
    await broker.start()
    assert (end_of(broker), end_of(broker, "u")) == (5, 2)
    assert not any(exists(broker, each) for each in journals)


async def test_deleting_a_missing_log_frees_the_journal(broker):
    await with_flushed_start(broker)
    topic_id = broker.image.topics["t"].topic_id
    await broker.crash(power=False)
    broker.disk.mount().rename("/d/t-0", "/away")
    await broker.start()
    broker.commit(RemoveTopicRecord(topic_id=topic_id))
    assert broker.topic("t").log.log_end_offset == 0
    await broker.checkpoint()
    assert (exists(broker, JOURNAL), saved_offsets(broker)) == (False, [])
    assert broker.surely_end(partition := await store(broker)) == 1
    assert broker.flushed_end(partition) == 0  # The journal is in use again.


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_a_full_disk_delays_only_the_log_whose_folder_is_lost(broker, is_deleted):
    for name in "tu":
        broker.topic(name)
        await store(broker, name, 2)
    await broker.crash(power=False)
    broker.disk.mount().rename("/d/t-0", "/away")
    broker.disk.fail("mkdir", "/d/t-0", error=ENOSPC, times=None)
    await broker.start()
    assert (end_of(broker, "u"), exists(broker, JOURNAL)) == (2, True)
    if is_deleted:
        broker.commit(RemoveTopicRecord(topic_id=broker.image.topics["t"].topic_id))
    broker.disk.heal()
    if not is_deleted:
        await eventually(lambda: len(list(broker.replicas)) == 2)
        await all_flushed(broker)
        assert end_of(broker) == 2
    await broker.checkpoint()
    await broker.stop()
    assert (exists(broker, JOURNAL), broker.offline) == (False, [])


async def test_a_stray_log_gets_its_entries_as_a_file(broker):
    size = await with_flushed_start(broker)
    await broker.crash(power=False)
    shorten(broker, size)
    broker.image = type(broker.image)()
    await broker.start()
    (stray,) = (name for name in broker.disk.mount().listdir("/d") if name.endswith("-stray"))
    assert (saved_offsets(broker, f"/d/{stray}"), exists(broker, JOURNAL)) == ([2, 3, 4], False)


@pytest.mark.parametrize("error", [ENOSPC, EACCES])
@pytest.mark.parametrize("is_deleted", [False, True])
async def test_the_entries_of_a_stray_log_wait_across_restarts(broker, error, is_deleted):
    shorten(broker, await with_flushed_start(broker))
    await broker.crash(power=False)
    broker.image = type(broker.image)()
    broker.disk.fail("append", "/d/t-0.", error=error, times=None)
    await broker.start()
    await broker.crash(power=False)
    await broker.start()
    assert exists(broker, JOURNAL)
    broker.disk.heal()
    (stray,) = (name for name in broker.disk.mount().listdir("/d") if name.endswith("-stray"))
    if is_deleted:
        broker.disk.mount().rename(f"/d/{stray}", "/away")
    await broker.checkpoint()
    assert not exists(broker, JOURNAL)
    assert is_deleted or saved_offsets(broker, f"/d/{stray}") == [2, 3, 4]


async def test_a_journal_that_stays_for_many_starts_evicts_no_saved_copy(broker):
    broker.topic("missing", directory=broker.directory)
    await store(broker, "missing")
    size = await with_flushed_start(broker)
    await store(broker, "missing")
    await broker.crash(power=False)
    shorten(broker, size)
    broker.disk.flip(f"{JOURNAL}/1", 2 * BLOCK_BYTES + 30)
    broker.disk.mount().rename("/d/missing-0", "/away")
    broker.disk.mount().replace(older := f"/d/t-0/{0:020}.1.cut", b"the only copy")
    for _ in range(6):
        await broker.start()
        await broker.stop()
    assert (exists(broker, JOURNAL), exists(broker, older)) == (True, True)
    assert saved_offsets(broker) == [4]


async def test_a_shutdown_removes_a_journal_that_nothing_waits_for_any_more(broker):
    await with_flushed_start(broker)
    await broker.crash(power=False)
    broker.disk.mount().rename("/d/t-0", "/away")
    await broker.start()
    broker.commit(RemoveTopicRecord(topic_id=broker.image.topics["t"].topic_id))
    await broker.stop()
    assert (exists(broker, JOURNAL), exists(broker, f"/d/{CLEAN_SHUTDOWN}")) == (False, True)


@pytest.mark.parametrize("power", [False, True])
async def test_a_full_disk_does_not_let_a_later_start_replay_over_a_backup(broker, power):
    size = await with_flushed_start(broker)
    await broker.crash(power=False)
    shorten(broker, size)
    broker.disk.mount().replace(f"/d/{CLEAN_SHUTDOWN}", encode_clean_shutdown(1))
    broker.disk.fail("append", f"/d/t-0/{2:020}.", error=ENOSPC, times=None)
    await broker.start()
    assert (end_of(broker), exists(broker, JOURNAL)) == (2, True)
    await broker.crash(power=power)
    broker.disk.heal()
    await broker.start()
    assert (end_of(broker), saved_offsets(broker), exists(broker, JOURNAL)) == (2, [2, 3, 4], False)


@pytest.mark.parametrize("is_backup_current", [False, True])
async def test_a_journal_beside_a_shutdown_marker_adds_nothing(broker, caplog, is_backup_current):
    size = await with_flushed_start(broker)
    if is_backup_current:
        log = broker.replicas.partition("t", 0).log
        await log.flush()
        await broker.directory.checkpoints.write_recovery_points()
        size = log.size_bytes
    await broker.crash(power=False)
    shorten(broker, size)
    broker.disk.mount().replace(f"/d/{CLEAN_SHUTDOWN}", encode_clean_shutdown(1))
    broker._open()
    loading = broker.replicas.recover_logs()
    while exists(broker, f"/d/{CLEAN_SHUTDOWN}"):
        next(loading)
    await broker.crash()  # The next start cannot know of the backup.
    loading.close()
    await broker.start()
    expected = (5, []) if is_backup_current else (2, [2, 3, 4])
    assert (end_of(broker), saved_offsets(broker)) == expected
    assert len(errors(caplog)) == (0 if is_backup_current else 1)


@pytest.mark.parametrize("first_damaged", [1, 2])
async def test_a_repair_leaves_unwritten_pages_to_the_replay(broker, first_damaged):
    batch_bytes = await with_flushed_start(broker) // 2
    await broker.crash(power=False)
    mount = broker.disk.mount()
    data = mount.read_bytes(SEGMENT)
    kept = data[: first_damaged * batch_bytes].ljust(4 * batch_bytes, b"\0")
    mount.replace(SEGMENT, kept + data[4 * batch_bytes :])
    repair = LogRepair(mount, "/d/t-0", None, None, journaled_from=2)
    losses = repair.find_losses()
    assert [(each.first_offset, each.end_offset) for each in losses] == [(1, 2)][
        first_damaged - 1 :
    ]
    repair.skip(losses, 0)
    await broker.crash(power=False)
    await broker.start()
    # These batches are older than `segment.ms`, so the replay may have started another segment.
    bases = broker.replicas.partition("t", 0).log.segments.base_offsets
    stored = b"".join(broker.disk.surely(f"/d/t-0/{base:020}.log") for base in bases)
    assert stored.endswith(data[2 * batch_bytes :])


# -- checkpoints and shutdowns --------------------------------------------------------------------


async def test_full_files_take_turns_without_a_loss(broker, monkeypatch):
    monkeypatch.setattr(journal, "FILE_BYTES", 4 * BLOCK_BYTES)
    broker.disk.flush_s = 0.0002
    partitions = [broker.topic(name) for name in "ab"]
    for end in range(1, 16):
        for partition in partitions:
            await store(broker, partition.topic)
        assert [broker.surely_end(each) for each in partitions] == [end, end]
    assert {f"{JOURNAL}/0", f"{JOURNAL}/1"} < set(broker.fsyncs)
    await all_flushed(broker)
    assert min(map(broker.flushed_end, partitions)) >= 12


async def test_an_idle_journal_shrinks_to_its_headers_and_then_rests(broker):
    broker.topic("t")
    await store(broker, count=3)
    for _ in range(3):
        await broker.checkpoint()
    mount = broker.disk.mount()
    assert [each.size for each in mount.scan(JOURNAL)] == [BLOCK_BYTES] * 2
    broker.fsyncs.clear()
    await broker.checkpoint()
    assert broker.fsyncs == []


async def test_a_checkpoint_that_cannot_flush_a_log_keeps_its_entries(broker):
    partition = broker.topic("t")
    await store(broker, count=3)
    broker.disk.fail("fsync", SEGMENT)
    for _ in range(2):  # The second flush would succeed, although the data is lost.
        with pytest.raises(OSError, match="t-0"):
            await broker.checkpoint()
    assert broker.surely_end(partition) == 3
    await broker.crash(power=False)  # The page cache still shows the lost data.
    await broker.start()
    await broker.crash()
    await broker.start()
    assert end_of(broker) == 3


async def test_a_checkpoint_flushes_a_failed_replica(broker):
    partition = broker.topic("t")
    await store(broker, count=3)
    broker.directory.abandon_log(("t", 0))
    await broker.checkpoint()
    assert broker.flushed_end(partition) == 3


async def test_a_checkpoint_that_meets_a_shutdown_voids_nothing(broker):
    partition = broker.topic("t")
    await store(broker, count=3)
    checkpoint = asyncio.create_task(broker.directory.checkpoint_journal(is_periodic=True))
    await asyncio.sleep(0)
    await broker.directory.close(clean=False)
    await checkpoint
    assert (broker.flushed_end(partition), broker.surely_end(partition)) == (0, 3)


async def test_a_node_never_has_both_a_journal_and_a_shutdown_marker(broker):
    def check(*_):
        paths = JOURNAL, f"/d/{CLEAN_SHUTDOWN}"
        # Each may be there after a power failure if it exists now, or if it once was durable.
        states.add(tuple(bool(names.surely(each) or names.find(each)) for each in paths))

    states, names = set(), broker.disk.names
    broker.disk.before_change.append(check)
    partition = broker.topic("t")
    for end in (1, 2):
        await store(broker)
        await broker.stop()
        assert broker.flushed_end(partition) == end
        await broker.start()
    assert states == {(False, False), (True, False), (False, True)}


# -- shortages ------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_bug", [False, True])
@pytest.mark.parametrize("operation", ["append", "fsync"])
async def test_a_round_that_meets_a_shortage_counts_for_nothing(
    broker, monkeypatch, operation, has_bug
):
    async def count_regardless(*arguments):
        await write(*arguments)
        return True

    write = Journal.write
    if has_bug:
        monkeypatch.setattr(Journal, "write", count_regardless)
    partition = broker.topic("t")
    await store(broker)
    broker.disk.fail(operation, JOURNAL, error=ENOSPC)
    await store(broker)
    assert (broker.surely_end(partition), broker.offline) == (1 if has_bug else 2, [])


async def test_a_shortage_closes_the_journal_until_the_next_checkpoint(broker, caplog):
    partition = broker.topic("t")
    broker.disk.fail("mkdir", JOURNAL, error=ENOSPC)
    for flushed_end in (2, 6):
        await store(broker, count=2)
        assert broker.flushed_end(partition) == flushed_end
        await broker.checkpoint()
        await store(broker, count=2)
        assert broker.flushed_end(partition) == flushed_end
        broker.disk.fail("fsync", JOURNAL, error=ENOSPC)
    broker.disk.heal()
    await broker.crash()
    await broker.start()
    assert (end_of(broker), errors(caplog)) == (8, [])


@pytest.mark.parametrize(("log_count", "at_once"), [(12, 1), (40, 3)])
async def test_a_checkpoint_flushes_a_small_part_of_its_logs_at_a_time(
    broker, monkeypatch, log_count, at_once
):
    async def counted(log, flush=PartitionLog.flush):
        flushing.add(log)
        counts.append(len(flushing))
        await asyncio.sleep(0)
        await flush(log)
        flushing.remove(log)

    flushing, counts = set(), []
    for number in range(log_count):
        broker.topic(f"t{number}")
        await store(broker, f"t{number}")
    monkeypatch.setattr(PartitionLog, "flush", counted)
    await broker.checkpoint()
    assert (len(counts), max(counts)) == (log_count, at_once)
