"""Tests how the leader checks sequence numbers, duplicates and transactions (KIP-98)."""

from collections.abc import Callable
from dataclasses import replace
from itertools import count

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import CONTROL_BIT, TRANSACTIONAL_BIT, BatchHeader
from minikafka.records.control import EndTransactionMarker
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.producers.snapshots import decode_snapshot, encode_snapshot
from minikafka.server.log.producers.state import BROKEN_SEQUENCE, DuplicateBatch, ProducerStates
from minikafka.server.log.producers.verification_state import VerificationState

MAX = 2**31 - 1


def header(
    sequence: int,
    records: int = 1,
    *,
    epoch: int = 0,
    producer: int = 9,
    flags: int = 0,
    ts: int = 5,
) -> BatchHeader:
    return BatchHeader(
        0, 49, 0, 2, 0, flags, records - 1, ts, ts, producer, epoch, sequence, records
    )


class Feed:
    """Applies the batches that `check` accepts to a producer state, at increasing offsets."""

    def __init__(self) -> None:
        self.states = ProducerStates(1000)
        self.offset = 100

    def send(self, made: BatchHeader) -> int | DuplicateBatch:
        if made.attributes & TRANSACTIONAL_BIT:
            self.states.check_transaction(made, self.verify(made))
        known = self.states.check(made)
        return self.put(made) if known is None else known

    def verify(self, made: BatchHeader, *, version: int = 1) -> VerificationState | None:
        return self.states.verification_guard(
            made.producer_id,
            made.producer_epoch,
            made.base_sequence,
            supports_epoch_bump=version == 2,
            wall_ms=0,
        )

    def put(self, made: BatchHeader, marker: EndTransactionMarker | None = None) -> int:
        offset = self.offset
        self.completed = self.states.update(made, offset, marker)
        self.offset += made.last_offset_delta + 1
        return offset

    def refusal(self, made: BatchHeader) -> ErrorCode:
        with pytest.raises(KafkaError) as raised:
            self.states.check(made)
        return ErrorCode(raised.value.code)


def test_next_sequence_is_accepted_and_the_last_five_batches_are_duplicates() -> None:
    feed = Feed()
    offsets = [feed.send(header(10 * n, 10, ts=n)) for n in range(6)]
    assert offsets == [100, 110, 120, 130, 140, 150]
    for n in range(1, 6):
        assert feed.send(header(10 * n, 10, ts=99)) == DuplicateBatch(100 + 10 * n, n)
    assert feed.refusal(header(0, 10)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert feed.refusal(header(70, 10)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert feed.refusal(header(50, 9)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert feed.send(header(60, 1)) == 160


def test_unknown_producer_may_start_with_any_sequence() -> None:
    assert Feed().send(header(5)) == 100


def test_sequences_wrap() -> None:
    feed = Feed()
    feed.send(header(MAX - 1, 3))
    assert feed.states.entries[9].last_sequence == 0
    assert feed.refusal(header(0)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert feed.send(header(1)) == 103
    feed.send(header(2, 1))
    exact = Feed()
    exact.send(header(MAX, 1))
    assert exact.send(header(0)) == 101


def test_new_epoch_fences_the_old_one_and_resets_sequences() -> None:
    feed = Feed()
    feed.send(header(0, 3, epoch=1))
    assert feed.refusal(header(3, epoch=0)) == ErrorCode.INVALID_PRODUCER_EPOCH
    assert feed.refusal(header(3, epoch=2)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert feed.send(header(0, epoch=2)) == 103
    assert feed.refusal(header(0, 3, epoch=1)) == ErrorCode.INVALID_PRODUCER_EPOCH


def test_a_transaction_bounds_the_stable_offset_until_its_marker_is_committed() -> None:
    feed = Feed()
    feed.send(header(0, 2, flags=TRANSACTIONAL_BIT))
    feed.send(header(0, producer=5))
    assert feed.states.transactions.first_offset(103) == 100
    assert feed.refusal(header(2)) == ErrorCode.INVALID_TXN_STATE
    feed.put(header(-1, flags=TRANSACTIONAL_BIT | CONTROL_BIT), EndTransactionMarker(True, 7))
    assert feed.completed is not None
    assert feed.completed[1:] == (100, 103, False)
    assert feed.states.transactions.first_offset(103) == 100
    assert feed.states.transactions.first_offset(104) is None
    entry = feed.states.entries[9]
    assert (entry.coordinator_epoch, entry.last_sequence, entry.last_offset) == (7, 1, 101)
    assert feed.send(header(2)) == 104


def test_marker_with_a_bumped_epoch_resets_sequences() -> None:
    feed = Feed()
    feed.send(header(0, flags=TRANSACTIONAL_BIT))
    feed.put(
        header(-1, epoch=1, flags=TRANSACTIONAL_BIT | CONTROL_BIT), EndTransactionMarker(False, 0)
    )
    assert feed.refusal(header(1, epoch=0)) == ErrorCode.INVALID_PRODUCER_EPOCH
    assert feed.refusal(header(1, epoch=1)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert feed.send(header(0, epoch=1)) == 102


def test_aborted_transaction_records_the_last_stable_offset() -> None:
    feed = Feed()
    control = TRANSACTIONAL_BIT | CONTROL_BIT
    feed.send(header(0, producer=10, flags=TRANSACTIONAL_BIT))
    feed.send(header(0, producer=11, flags=TRANSACTIONAL_BIT))
    feed.put(header(-1, producer=11, flags=control), EndTransactionMarker(False, 0))
    assert feed.completed is not None
    assert feed.states.transactions.aborted_entry(feed.completed) == (11, 101, 102, 100)
    feed.put(header(-1, producer=10, flags=control), EndTransactionMarker(False, 0))
    assert feed.completed is not None
    assert feed.states.transactions.aborted_entry(feed.completed) == (10, 100, 103, 104)


def test_markers_fence_by_producer_and_coordinator_epoch() -> None:
    feed = Feed()
    feed.put(
        header(-1, epoch=3, flags=CONTROL_BIT | TRANSACTIONAL_BIT), EndTransactionMarker(True, 5)
    )
    assert feed.completed is None
    feed.states.check_marker(9, 3, 5)
    feed.states.check_marker(77, 0, 0)
    for epoch, coordinator, code in (
        (2, 5, ErrorCode.INVALID_PRODUCER_EPOCH),
        (3, 4, ErrorCode.TRANSACTION_COORDINATOR_FENCED),
    ):
        with pytest.raises(KafkaError) as raised:
            feed.states.check_marker(9, epoch, coordinator)
        assert raised.value.code == code


def test_a_marker_of_version_2_must_have_a_later_epoch_than_the_open_records() -> None:
    feed = Feed()
    feed.send(header(0, epoch=3, flags=TRANSACTIONAL_BIT))
    feed.states.check_marker(9, 3, 0)
    with pytest.raises(KafkaError) as raised:
        feed.states.check_marker(9, 3, 0, transaction_version=2)
    assert raised.value.code == ErrorCode.INVALID_PRODUCER_EPOCH
    feed.states.check_marker(9, 4, 0, transaction_version=2)
    feed.put(
        header(-1, epoch=4, flags=CONTROL_BIT | TRANSACTIONAL_BIT), EndTransactionMarker(True, 0)
    )
    feed.states.check_marker(9, 4, 0, transaction_version=2)  # A retried marker is accepted.


def test_an_emptied_marker_changes_nothing() -> None:
    feed = Feed()
    feed.send(header(0, flags=TRANSACTIONAL_BIT))
    feed.put(header(-1, flags=TRANSACTIONAL_BIT | CONTROL_BIT), None)
    assert feed.states.transactions.first_offset(101) == 100


def test_idle_producers_expire_unless_in_a_transaction() -> None:
    feed = Feed()
    feed.send(header(0, producer=1, ts=1000))
    feed.send(header(0, producer=2, ts=1500))
    feed.send(header(0, producer=3, ts=1000, flags=TRANSACTIONAL_BIT))
    run_to_completion(feed.states.expire(1999, 0))
    assert len(feed.states) == 3
    run_to_completion(feed.states.expire(2000, 0))
    assert sorted(feed.states.entries) == [2, 3]


@pytest.mark.parametrize("is_loaded", [False, True])
def test_a_producer_with_old_timestamps_survives_one_check_after_each_write(is_loaded) -> None:
    feed = Feed()
    feed.send(header(0, ts=0))
    if is_loaded:
        run_to_completion(feed.states.expire(4900, 4800))
        snapshot = encode_snapshot(feed.states.entries.values())
        run_to_completion(feed.states.load(decode_snapshot(snapshot)))
    run_to_completion(feed.states.expire(5000, 4900))
    assert len(feed.states) == 1
    feed.send(header(1, ts=0))
    run_to_completion(feed.states.expire(5100, 5000))
    assert len(feed.states) == 1
    run_to_completion(feed.states.expire(5200, 5100))
    assert not feed.states


def test_a_snapshot_keeps_the_last_batch_and_the_open_transaction() -> None:
    feed = Feed()
    for sequence in count(0, 3):
        if sequence > 12:
            break
        feed.send(header(sequence, 3, ts=sequence))
    feed.send(header(MAX, 2, producer=4, flags=TRANSACTIONAL_BIT, ts=2))
    data = encode_snapshot(feed.states.entries.values())
    assert len(data) == 10 + 2 * 46
    loaded = ProducerStates(1000)
    run_to_completion(loaded.load(decode_snapshot(data)))
    assert loaded.check(header(12, 3)) == DuplicateBatch(112, 12)
    with pytest.raises(KafkaError):
        loaded.check(header(9, 3))
    assert loaded.check(header(15)) is None
    assert loaded.transactions.first_offset(117) == 115
    assert loaded.entries[4].batches[0].first_sequence == MAX
    late = ProducerStates(1000)
    run_to_completion(late.load(decode_snapshot(data), only_open=True))
    assert sorted(late.entries) == [4]


def test_a_damaged_snapshot_is_recognised() -> None:
    feed = Feed()
    feed.send(header(0))
    data = bytearray(encode_snapshot(feed.states.entries.values()))
    for position in (0, 3, 8, 20, len(data) - 1):
        damaged = bytearray(data)
        damaged[position] ^= 1
        with pytest.raises(ValueError):
            decode_snapshot(bytes(damaged))
    for length in (0, 5, 9, len(data) - 1):
        with pytest.raises(ValueError):
            decode_snapshot(bytes(data[:length]))
    assert encode_snapshot([]) == bytes.fromhex("000148674bc700000000")


@pytest.mark.parametrize("version", [1, 2])
def test_batch_cannot_overtake_an_earlier_one_that_awaits_verification(version: int) -> None:
    feed = Feed()
    first, second = (header(sequence, epoch=1, flags=TRANSACTIONAL_BIT) for sequence in (0, 1))
    guard = feed.verify(second, version=version)
    feed.verify(first, version=version)
    with pytest.raises(KafkaError) as raised:
        feed.states.check_transaction(second, guard)
    assert raised.value.code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert [feed.send(first), feed.send(second)] == [100, 101]


def end(feed: Feed, *, producer: int = 9, epoch: int = 0) -> None:
    made = header(-1, producer=producer, epoch=epoch, flags=TRANSACTIONAL_BIT | CONTROL_BIT)
    feed.put(made, EndTransactionMarker(False, 0))


def error_of(check: Callable[..., object], *arguments: object) -> ErrorCode:
    with pytest.raises(KafkaError) as raised:
        check(*arguments)
    return ErrorCode(raised.value.code)


def test_only_sequence_zero_follows_the_highest_sequence() -> None:
    feed = Feed()
    feed.send(header(MAX))
    assert feed.refusal(header(1)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_transaction_cannot_begin_without_verification() -> None:
    made = header(0, flags=TRANSACTIONAL_BIT)
    assert error_of(Feed().states.check_transaction, made, None) == ErrorCode.INVALID_TXN_STATE


def test_batches_that_were_verified_together_are_appended_in_order() -> None:
    feed = Feed()
    batches = [header(sequence, flags=TRANSACTIONAL_BIT) for sequence in (0, 1)]
    guards = [feed.verify(made) for made in batches]
    for made, guard in zip(batches, guards, strict=True):
        feed.states.check_transaction(made, guard)
        feed.put(made)
    assert feed.states.entries[9].last_sequence == 1


def test_verification_follows_the_sequence_of_the_newest_epoch() -> None:
    feed = Feed()
    newest = header(5, epoch=2, flags=TRANSACTIONAL_BIT)
    feed.verify(header(0, epoch=1, flags=TRANSACTIONAL_BIT))
    guard = feed.verify(newest)
    feed.verify(header(1, epoch=1, flags=TRANSACTIONAL_BIT))
    feed.states.check_transaction(newest, guard)
    overtaking = header(6, epoch=2, flags=TRANSACTIONAL_BIT)
    code = error_of(feed.states.check_transaction, overtaking, guard)
    assert code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_verification_ends_with_its_expiry_and_not_with_a_plain_batch() -> None:
    feed = Feed()
    guard = feed.verify(header(1, flags=TRANSACTIONAL_BIT))
    feed.send(header(0))
    run_to_completion(feed.states.expire(999, 0))
    feed.states.check_guard(9, 0, guard)
    run_to_completion(feed.states.expire(1000, 0))
    assert error_of(feed.states.check_guard, 9, 0, guard) == ErrorCode.INVALID_TXN_STATE


def test_producer_with_a_broken_sequence_needs_a_new_epoch() -> None:
    feed = Feed()
    last = header(BROKEN_SEQUENCE, flags=TRANSACTIONAL_BIT)
    feed.put(last)
    # While the transaction is open, the producer may really have counted up to that number.
    assert feed.states.check(last) == DuplicateBatch(100, 5)
    feed.states.check_unbroken(9, 0)
    end(feed)
    assert feed.refusal(header(7, flags=TRANSACTIONAL_BIT)) == ErrorCode.UNKNOWN_PRODUCER_ID
    assert feed.refusal(header(7)) == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert error_of(feed.states.check_unbroken, 9, 0) == ErrorCode.INVALID_PRODUCER_EPOCH
    feed.states.check_unbroken(9, 1)


def test_stable_offset_waits_for_the_marker_of_each_ended_transaction() -> None:
    feed = Feed()
    for producer in (10, 11):
        feed.send(header(0, producer=producer, flags=TRANSACTIONAL_BIT))
        end(feed, producer=producer)
    stable = [feed.states.transactions.first_offset(offset) for offset in (101, 102, 104)]
    assert stable == [100, 102, None]


def test_snapshot_in_progress_does_not_see_later_batches() -> None:
    feed = Feed()
    feed.send(header(0))
    with feed.states.frozen() as entries:
        feed.send(header(1))
        assert [entry.last_sequence for entry in entries] == [0]
    assert feed.states.entries[9].last_sequence == 1


@pytest.mark.parametrize(
    "difference",
    ["batches", "last_timestamp", "epoch", "coordinator_epoch", "transaction_first_offset", "end"],
)
def test_rebuilt_state_does_not_reuse_a_producer_that_differs(difference: str) -> None:
    """A truncation rebuilds the state, and shares the objects that it does not change."""
    feed = Feed()
    feed.send(header(0))
    feed.send(header(1))
    stored = feed.states.entries[9]
    current = stored.copy()
    if difference == "batches":
        del current.batches[0]
    elif difference == "end":
        current.batches[-1] = replace(current.batches[-1], last_offset=102)
    else:
        setattr(current, difference, 50)
    rebuilt = ProducerStates(1000, {9: current})
    run_to_completion(rebuilt.load([stored]))
    assert rebuilt.entries[9] is stored


def test_replay_does_not_change_a_producer_that_it_shares_with_the_log() -> None:
    feed = Feed()
    feed.send(header(0))
    rebuilt = ProducerStates(1000, feed.states.entries)
    run_to_completion(rebuilt.load([feed.states.entries[9].copy()]))
    assert rebuilt.entries[9] is feed.states.entries[9]
    rebuilt.replay(header(1), None)
    assert (feed.states.entries[9].last_sequence, rebuilt.entries[9].last_sequence) == (0, 1)
