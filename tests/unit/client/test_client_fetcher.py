"""Buffering a Fetch response skips markers, aborted records and offsets before the position."""

import asyncio
import tracemalloc

import pytest
from unit.records.raw import gzipped, record

from minikafka.protocol.messages.fetch import AbortedTransaction, PartitionData
from minikafka.records.batch import HEADER_BYTES, encode_batch, read_header, rewrite_crc
from minikafka.records.builder import build_batch
from minikafka.records.control import EndTransactionMarker, end_transaction_batch
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka_client import Consumer
from minikafka_client.consumer.completed_fetch import buffer_records, find_late_offset
from minikafka_client.consumer.decoder import Decoder
from minikafka_client.consumer.partition_state import NEVER, Bound, PartitionState
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.errors import CorruptData
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import EARLIEST

PARTITION = TopicPartition("t", 0)


def data(offset: int, producer: int, *values: bytes) -> bytes:
    return build_batch(
        [(1, None, value, ()) for value in values],
        base_offset=offset,
        producer_id=producer,
        producer_epoch=0,
        base_sequence=0,
        transactional=producer >= 0,
    )


def marker(offset: int, producer: int, committed: bool) -> bytes:
    return end_transaction_batch(
        EndTransactionMarker(committed, 0),
        producer_id=producer,
        producer_epoch=0,
        timestamp_ms=1,
        base_offset=offset,
    )


LOG = b"".join(
    (
        data(0, -1, b"plain", b"plain2"),
        data(2, 7, b"aborted"),
        data(3, 8, b"committed"),
        marker(4, 7, committed=False),
        data(5, 7, b"again"),
        marker(6, 8, committed=True),
        marker(7, 7, committed=True),
    )
)


def buffered(answer: PartitionData, offset: int, read_committed: bool) -> PartitionState:
    state = PartitionState(PARTITION, EARLIEST, fetch_offset=offset)
    buffer_records(
        state, answer, read_committed=read_committed, check_crcs=True, limits=CONSUMER_LIMITS
    )
    return state


def taken(state: PartitionState) -> list[bytes | None]:
    return [value for _ in range(len(state.batches)) for value in state.take_batch().values()]


@pytest.mark.parametrize("offset", range(8))
def test_committed_records_only_from_any_offset(offset: int) -> None:
    aborted = [AbortedTransaction(producer_id=7, first_offset=2)]
    answer = PartitionData(
        records=memoryview(LOG),
        aborted_transactions=aborted,
        high_watermark=20,
        last_stable_offset=8,
    )
    state = buffered(answer, offset, read_committed=True)
    visible = {0: b"plain", 1: b"plain2", 3: b"committed", 5: b"again"}
    assert taken(state) == [value for at, value in visible.items() if at >= offset]
    assert (state.position, state.lag, state.has_readable_records) == (8, 12, False)


def test_alternating_aborts_and_commits_of_one_producer() -> None:
    outcomes = [False, False, True, False, True]
    log = b"".join(
        data(2 * index, 7, b"%d" % index) + marker(2 * index + 1, 7, committed)
        for index, committed in enumerate(outcomes)
    )
    aborted = [AbortedTransaction(producer_id=7, first_offset=at) for at in (6, 0, 2)]
    answer = PartitionData(records=memoryview(log), aborted_transactions=aborted)
    assert taken(buffered(answer, 0, read_committed=True)) == [b"2", b"4"]


def test_read_uncommitted_returns_all_records_but_no_markers() -> None:
    answer = PartitionData(records=memoryview(LOG), aborted_transactions=None)
    found = taken(buffered(answer, 1, read_committed=False))
    assert found == [b"plain2", b"aborted", b"committed", b"again"]


def test_intact_batches_are_delivered_before_a_damaged_one() -> None:
    damaged = bytearray(data(2, -1, b"evil"))
    damaged[-3] ^= 1
    records = memoryview(data(0, -1, b"a", b"b") + bytes(damaged))
    state = buffered(PartitionData(records=records), 0, read_committed=False)
    assert taken(state) == [b"a", b"b"]
    assert isinstance(state.error, CorruptData)
    assert "seek to 3" in str(state.error)
    assert state.position == 2


@pytest.mark.parametrize("field", ["record_count", "last_offset_delta"])
@pytest.mark.parametrize("before", [0, 1, 3])
@pytest.mark.parametrize("gap", [0, 5])
def test_a_negative_count_is_corrupt_data(field: str, before: int, gap: int) -> None:
    damaged, after = data(before + gap, -1, b"evil"), before + gap + 1
    damaged = encode_batch(read_header(damaged)._replace(**{field: -2}), damaged[HEADER_BYTES:])
    log = [*(data(offset, -1, b"a") for offset in range(before)), damaged, data(after, -1, b"b")]
    answer = PartitionData(records=memoryview(b"".join(log)))
    state = buffered(answer, 0, read_committed=False)
    assert (state.buffered_count, state.fetch_offset) == (before, before)
    assert isinstance(state.error, CorruptData)
    assert f"seek to {after} " in str(state.error)
    assert taken(buffered(answer, after, read_committed=False)) == [b"b"]


def test_a_batch_that_cannot_be_decoded_is_not_skipped() -> None:
    batch = bytearray(data(0, -1, b"a"))
    batch[HEADER_BYTES] += 2
    rewrite_crc(batch)
    records = memoryview(bytes(batch) + data(1, -1, b"b"))
    state = buffered(PartitionData(records=records), 0, read_committed=False)
    settings = Consumer("localhost:9092")._settings
    assert Decoder(SubscriptionState(1), settings, print).open_batch(state)
    assert isinstance(state.error, CorruptData)
    assert (state.position, taken(state)) == (0, [])


def test_default_limits_refuse_millions_of_headers_and_the_error_keeps_no_data() -> None:
    raw = gzipped([record(header_count=8_000_000, tail=b"\0\1" * 8_000_000)])
    batch = buffered(PartitionData(records=memoryview(raw)), 0, read_committed=False).take_batch()
    assert Consumer("localhost:1")._settings.fetch.batch_limits.bytes == 1 << 30
    tracemalloc.start()
    try:
        with pytest.raises(CorruptData, match="max_decompressed_headers") as caught:
            batch.records()
        kept_bytes, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert caught.value is not None
    assert kept_bytes < 1 << 20
    assert peak_bytes < 64 << 20


@pytest.mark.parametrize(("bound", "values"), [(1, [b"a"]), (5, [b"a", b"b"]), (9, [b"a", b"b"])])
def test_nothing_is_buffered_beyond_a_bound_in_a_batch_or_a_compacted_gap(bound, values) -> None:
    state = PartitionState(PARTITION, EARLIEST, fetch_offset=0, bound=Bound(bound))
    answer = PartitionData(records=memoryview(data(0, -1, b"a", b"b") + data(9, -1, b"c")))
    buffer_records(state, answer, read_committed=False, check_crcs=True, limits=CONSUMER_LIMITS)
    assert (state.buffered_count, taken(state)) == (len(values), values)
    assert (state.position, state.buffered_count, state.is_exhausted) == (bound, 0, True)


def stamped(offset: int, *timestamps: int) -> bytes:
    return build_batch([(each, None, b"", ()) for each in timestamps], base_offset=offset)


def with_bytes(batch: bytes, at: int, replacement: bytes, *, valid_crc: bool = True) -> bytes:
    changed = bytearray(batch)
    changed[at : at + len(replacement)] = replacement
    if valid_crc:
        rewrite_crc(changed)
    return bytes(changed)


def malformed(batch: bytes) -> bytes:
    return with_bytes(batch, HEADER_BYTES, b"\x7e")


ATTRIBUTES_AT, MAX_TIMESTAMP_AT = 21, 35
TIME_SEARCHES = {
    "out of order": (stamped(0, 1, 4) + stamped(2, 3, 5, 2, 9), 0, 3),
    "before the position": (stamped(0, 9, 1) + stamped(2, 3), 1, NEVER),
    "no maximum": (with_bytes(stamped(0, 1, 5), MAX_TIMESTAMP_AT, b"\xff" * 8), 0, 1),
    "overstated maximum": (with_bytes(stamped(0, 1), MAX_TIMESTAMP_AT, b"\1"), 0, NEVER),
    "wrong CRC": (with_bytes(stamped(0, 9), MAX_TIMESTAMP_AT, b"\1", valid_crc=False), 0, NEVER),
    "no timestamps": (stamped(0, -1, -1), 0, NEVER),
    "malformed": (malformed(stamped(0, 1, 9)) + stamped(2, 9), 0, 2),
    "malformed and late": (malformed(stamped(0, 9, 1)), 0, 0),
    "malformed, from the middle": (malformed(stamped(0, 9, 1)), 1, NEVER),
    "malformed, delete horizon": (
        malformed(with_bytes(stamped(0, 9), ATTRIBUTES_AT, b"\0\x40")),
        0,
        NEVER,
    ),
    "not a batch": (bytes(100), 0, NEVER),
    "too large for the event loop": (
        build_batch([(1, None, bytes(9 << 20), ()), (5, None, b"", ())]),
        0,
        1,
    ),
}


@pytest.mark.parametrize("case", TIME_SEARCHES)
def test_the_first_fetched_record_from_a_time_on_is_found(case) -> None:
    log, offset, expected = TIME_SEARCHES[case]
    settings = Consumer("localhost:9092")._settings.fetch
    answer = PartitionData(records=memoryview(log))
    assert asyncio.run(find_late_offset(5, PARTITION, offset, answer, settings)) == expected
