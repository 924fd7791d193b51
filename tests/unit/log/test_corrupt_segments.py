"""Tests the producer state and the aborted transactions of a log with a corrupt sealed segment."""

import tracemalloc

import pytest
from harness.tools.advice import old_message
from unit.log.making import EXPIRATION_MS, NOW_MS, append, batch, marker, open_log

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import read_header
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.damage.offline_repair import LogRepair
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.blocks import BLOCK_BYTES
from minikafka.server.log.formats.transaction_index import ENTRY_BYTES, encode_aborted
from minikafka.server.log.producers.replay import rebuild_producers
from minikafka.server.log.producers.state import ProducerStates

# These are byte positions in a batch.
LENGTH, MAGIC, ATTRIBUTES, PRODUCER_ID, MARKER_TYPE = 11, 16, 22, 50, 69


def write_log(directory, before, damaged, after, *, field=MAGIC, bits=0x80):
    """Write a sealed segment, and flip bits in one field of the batch `damaged`."""
    log = open_log(directory, index_interval_bytes=1)
    for made in (*before, damaged, *after):
        append(log, made)
    log.roll(NOW_MS)
    log.close()
    path = directory / f"{0:020d}.log"
    data = bytearray(path.read_bytes())
    data[sum(map(len, before)) + field] ^= bits
    path.write_bytes(data)


def open_without_snapshots(directory):
    for path in directory.glob("*.snapshot"):
        path.unlink()
    return open_log(directory, clean=True)


def sent(sequence, producer_id=7):
    return batch(producer=(producer_id, 0, sequence), transactional=True)


def commit(producer_id=7):
    return marker(producer_id, 0, committed=True)


def abort(producer_id=7):
    return marker(producer_id, 0, committed=False)


def aborted(log, start, end):
    """Return (producer id, first offset, marker offset) for each aborted transaction."""
    return [entry[:3] for entry in log.reader.aborted_transactions(start, end)]


@pytest.mark.parametrize("field", [MAGIC, LENGTH])
def test_retries_of_batches_around_the_damage_are_duplicates(tmp_path, field):
    write_log(tmp_path, [sent(0)], batch(), [sent(n) for n in (1, 2, 3, 4)], field=field)
    log = open_without_snapshots(tmp_path)
    found = [log.producers.check(read_header(sent(n))) for n in range(5)]
    assert [each and each.base_offset for each in found] == [0, 2, 3, 4, 5]


def test_large_damaged_range_is_searched_in_small_steps(tmp_path, monkeypatch):
    write_log(tmp_path, [sent(0)], batch(size=6 * BLOCK_BYTES), [sent(1), batch()], field=LENGTH)
    log, producers, sizes = open_log(tmp_path, clean=True), ProducerStates(EXPIRATION_MS), []
    segment = log.segments.all[0]
    pread = type(segment.open_file()).pread

    def counted(file, size, position):
        sizes.append(size)
        return pread(file, size, position)

    monkeypatch.setattr(type(segment.open_file()), "pread", counted)
    for _ in rebuild_producers(
        [segment], producers, log._snapshots, log_start_offset=0, end_offset=3
    ):
        assert sum(sizes) < 2 * BLOCK_BYTES
        sizes.clear()
    assert [each.first_offset for each in producers.entries[7].batches] == [0, 2]


def test_transactions_begin_and_end_after_the_damage(tmp_path):
    write_log(tmp_path, [sent(0)], batch(), [commit(), sent(0, 8), sent(1)])
    log = open_without_snapshots(tmp_path)
    assert log.last_stable_offset(5) == 3
    append(log, abort(8))
    append(log, abort())
    assert aborted(log, 0, 7) == [(8, 3, 5), (7, 4, 6)]


@pytest.mark.parametrize(("end_offset", "duplicates"), [(1, []), (4, [3])])
def test_only_the_batches_that_a_truncation_keeps_are_duplicates(tmp_path, end_offset, duplicates):
    retries = [sent(0), sent(0, 8)]
    write_log(tmp_path, [batch(), batch()], batch(), retries)
    log = open_log(tmp_path, clean=True)
    log.truncate_to(end_offset)
    found = [log.producers.check(read_header(made)) for made in retries]
    assert [each.base_offset for each in found if each] == duplicates


def test_retry_of_an_unreadable_batch_is_rejected(tmp_path):
    write_log(tmp_path, [sent(0)], sent(1), [sent(2)])
    with pytest.raises(KafkaError) as refused:
        open_log(tmp_path, clean=True).producers.check(read_header(sent(1)))
    assert refused.value.code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_index_supplies_an_abort_whose_marker_follows_the_damage(tmp_path):
    write_log(tmp_path, [sent(0), batch()], batch(), [abort()])
    assert aborted(open_log(tmp_path, clean=True), 0, 1) == [(7, 0, 3)]


def test_abort_that_the_index_lacks_is_restored_before_the_damage(tmp_path):
    before = [sent(0), abort(), sent(1), abort(), sent(2)]
    write_log(tmp_path, before, batch(), [abort()])
    index = tmp_path / f"{0:020d}.txnindex"
    index.write_bytes(index.read_bytes()[ENTRY_BYTES:])
    log = open_log(tmp_path, clean=True)
    with pytest.raises(CorruptLogError):
        aborted(log, 0, 5)
    assert aborted(log, 0, 5) == [(7, 0, 1), (7, 2, 3), (7, 4, 6)]


def test_zeroed_index_is_kept_until_the_whole_segment_can_be_replayed(tmp_path):
    write_log(tmp_path, [sent(0)], batch(), [abort()])
    index = tmp_path / f"{0:020d}.txnindex"
    index.write_bytes(bytes(2 * ENTRY_BYTES))
    with pytest.raises(CorruptLogError):
        aborted(open_log(tmp_path, clean=True), 0, 1)
    assert index.exists()


def test_zeros_at_the_end_of_the_index_hide_no_abort_around_the_damage(tmp_path):
    write_log(tmp_path, [sent(0), abort(), sent(1)], batch(), [abort()])
    index = tmp_path / f"{0:020d}.txnindex"
    index.write_bytes(index.read_bytes() + bytes(3 * ENTRY_BYTES))
    log = open_log(tmp_path, clean=True)
    with pytest.raises(CorruptLogError):
        aborted(log, 0, 3)
    assert aborted(log, 2, 3) == [(7, 2, 4)]
    assert aborted(log, 0, 3) == [(7, 0, 1), (7, 2, 4)]


@pytest.mark.parametrize(
    ("field", "bits"), [(MARKER_TYPE, 1), (MARKER_TYPE, 8), (PRODUCER_ID, 1), (ATTRIBUTES, 0x20)]
)
@pytest.mark.parametrize("has_checksum", [False, True])
def test_corrupt_commit_marker_does_not_abort_its_transaction(tmp_path, field, bits, has_checksum):
    write_log(tmp_path, [sent(0)], commit(), [sent(1), abort()], field=field, bits=bits)
    if not has_checksum:
        (tmp_path / f"{0:020d}.txncrc").unlink()
    log = open_log(tmp_path, clean=True)
    with pytest.raises(CorruptLogError):
        log.read(1, 1000, max_offset=4, min_one_batch=True)
    assert aborted(log, 0, 4) == [(7, 2, 3)]


@pytest.mark.parametrize("is_damaged", [False, True])
@pytest.mark.parametrize("has_abort", [False, True])
def test_index_entry_beyond_its_segment_hides_no_later_abort(tmp_path, is_damaged, has_abort):
    before = [sent(0, 8), sent(0), abort() if has_abort else commit()]
    write_log(tmp_path, before, batch(), [], bits=0x80 if is_damaged else 0)
    with (tmp_path / f"{0:020d}.txnindex").open("ab") as index:
        index.write(encode_aborted((9, 50, 60, 61)))
    log = open_log(tmp_path, clean=True)
    append(log, abort(8))
    if is_damaged:
        with pytest.raises(CorruptLogError):
            aborted(log, 0, 3)
    assert aborted(log, 0, 3) == [(7, 1, 2)] * has_abort + [(8, 0, 4)]


@pytest.mark.parametrize("clean", [False, True])
def test_aborts_are_restored_after_all_index_files_were_deleted(tmp_path, clean):
    log = open_log(tmp_path)
    for made in (sent(0, 8), sent(0), abort()):
        append(log, made)
    log.roll(NOW_MS)
    append(log, abort(8))
    log.close()
    for path in tmp_path.glob("*index"):
        path.unlink()
    open_log(tmp_path, clean=clean, recovery_point=3).close()  # No consumer reads in this run.
    assert aborted(open_log(tmp_path, clean=True), 0, 4) == [(7, 1, 2), (8, 0, 3)]


@pytest.mark.parametrize("field", [PRODUCER_ID, len(batch()) - 2])
def test_lost_abort_is_restored_after_records_with_a_wrong_crc(tmp_path, field):
    write_log(tmp_path, [sent(0)], sent(1), [abort()], field=field, bits=1)
    (tmp_path / f"{0:020d}.txnindex").write_bytes(b"")
    log = open_log(tmp_path, clean=True)
    assert aborted(log, 0, 1) == [(7, 0, 2)]
    with pytest.raises(CorruptLogError):
        log.read(1, 1000, max_offset=3, min_one_batch=True)


@pytest.mark.parametrize("lost", [[".txnindex"], [".txnindex", ".txncrc", ".index"]])
def test_repair_does_not_conceal_a_lost_transaction_index(tmp_path, lost):
    write_log(tmp_path, [sent(0)], batch(), [abort()])
    for suffix in lost:
        (tmp_path / f"{0:020d}{suffix}").unlink()
    repair = LogRepair(LocalDisk(), str(tmp_path), 3, None)
    repair.skip(repair.find_losses(), NOW_MS)
    assert aborted(open_log(tmp_path, clean=True), 0, 1) == [(7, 0, 2)]


def test_transaction_index_that_is_deleted_from_an_open_log_is_restored(tmp_path):
    write_log(tmp_path, [sent(0)], abort(), [], bits=0)
    log = open_log(tmp_path, clean=True)
    (index := tmp_path / f"{0:020d}.txnindex").unlink()
    assert aborted(log, 0, 1) == [(7, 0, 1)]
    assert index.stat().st_size == ENTRY_BYTES


def test_abort_of_a_transaction_without_batches_is_not_reported_as_missing(tmp_path, caplog):
    """Compaction leaves such a marker without an index entry, and a crash without indexes."""
    log = open_log(tmp_path)
    for made in (sent(0), abort()):
        append(log, made)
        log.roll(NOW_MS)
    log.close()
    for path in (*tmp_path.glob(f"{0:020d}.*"), *tmp_path.glob("*index"), *tmp_path.glob("*crc")):
        path.unlink(missing_ok=True)
    aborted(open_log(tmp_path, clean=True), 1, 2)
    assert (tmp_path / f"{1:020d}.txncrc").exists()
    assert "rebuilding the transaction index" not in caplog.text


@pytest.mark.parametrize("between", [[], [sent(0, 8), abort(8)]])
def test_empty_snapshots_from_kafka_hide_no_abort(tmp_path, between):
    log = open_log(tmp_path)
    for segment in ([batch()], [sent(0)], between, [abort()]):
        for made in segment:
            append(log, made)
        log.roll(NOW_MS)
    log.close()
    empty = (tmp_path / f"{1:020d}.snapshot").read_bytes()
    for path in tmp_path.glob("*.snapshot"):
        path.write_bytes(empty)
    for path in tmp_path.glob("*.txncrc"):
        path.unlink()
    assert aborted(open_log(tmp_path, clean=True), 1, 2) == [(7, 1, 2 + len(between))]


def test_truncation_reports_a_batch_that_begins_before_its_segment(tmp_path):
    log = open_log(tmp_path)
    for count in (3, 5, 1):
        append(log, batch(count))
        log.roll(NOW_MS)
    log.close()
    path = tmp_path / f"{3:020d}.log"
    path.write_bytes((2).to_bytes(8) + path.read_bytes()[8:])  # The CRC omits the base offset.
    log = open_log(tmp_path, clean=True)
    with pytest.raises(CorruptLogError, match="offset 2"):
        log.truncate_to(4)
    assert damage_of(log).startswith(str(path))
    assert log.log_end_offset == 9


def test_copy_that_has_lost_its_first_segment_is_not_reopened(tmp_path):
    log = open_log(tmp_path)
    append(log, batch())
    log.roll(NOW_MS)
    log.close()
    (tmp_path / f"{0:020d}.log").unlink()
    with pytest.raises(FileNotFoundError):
        log.reopen_at(str(tmp_path), log.producers, log.settings, NOW_MS)


def reason_of_repair(directory, contents):
    """Give a sealed segment other contents, and return the one fault that a repair finds."""
    write_log(directory, [], batch(), [])
    (directory / f"{0:020d}.log").write_bytes(contents)
    (loss,) = LogRepair(LocalDisk(), str(directory), 1, None).find_losses()
    return loss.damage.reason


@pytest.mark.parametrize("length", [1, 2, 4])
def test_a_flipped_bit_in_zeros_is_not_an_old_format(tmp_path, length):
    """The CRC of no bytes is 0, like the field that would hold it."""
    reason = reason_of_repair(tmp_path, bytes(LENGTH) + bytes([length]) + bytes(4096))
    assert reason == f"invalid batch header: magic 0, length {length}"


@pytest.mark.parametrize("size", [0, 16 << 20])
def test_repair_recognizes_an_old_format_in_bounded_memory(tmp_path, size):
    message = old_message(0, bytes(size))
    contents = message + 3 * old_message(0, b"")
    tracemalloc.start()
    try:
        assert "message format v0" in reason_of_repair(tmp_path, contents)
        assert tracemalloc.get_traced_memory()[1] < 8 << 20
    finally:
        tracemalloc.stop()
