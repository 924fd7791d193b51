"""Loading a coordinator's log yields exactly the latest record of each key."""

import tracemalloc
from collections.abc import Sequence
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka.records.control import EndTransactionMarker, end_transaction_batch
from minikafka.records.record import Record, decode_batch
from minikafka.runtime.slices import run_to_completion
from minikafka.server.coordinators.runtime import latest_records
from minikafka.server.coordinators.runtime.latest_records import LatestRecords, SelectedRecords

NO_PRODUCER = -1
Contents = dict[bytes, bytes | None]
Entry = tuple[int, Record]
"""A record to replay, after the producer id of its transaction if that is still open."""


class Commit(NamedTuple):
    """A batch of keys and values."""

    pairs: Sequence[tuple[bytes, bytes | None]]
    codec: int = Codec.NONE
    producer_id: int = NO_PRODUCER


class End(NamedTuple):
    """The marker that ends a producer's open transaction."""

    producer_id: int
    committed: bool


keys = st.sampled_from([b"a", b"b", b"c", b"dd", b"ee"])
# Most values have the same length, as committed offsets do, so that batches look alike.
values = st.sampled_from([b"1111", b"2222", b"3333", b"", b"1\x00\x08a\x08", None])
pairs = st.lists(st.tuples(keys, values), min_size=1, max_size=4)
uncompressed, nobody = st.just(Codec.NONE), st.just(NO_PRODUCER)
plain = st.builds(Commit, pairs, uncompressed, nobody)
events = st.one_of(
    plain,
    plain,
    plain,
    st.builds(Commit, pairs, st.just(Codec.GZIP), nobody),
    st.builds(Commit, pairs, uncompressed, st.sampled_from([7, 8])),
    st.builds(End, st.sampled_from([7, 8]), st.booleans()),
)


def write(log: Sequence[Commit | End]) -> list[bytes]:
    """Encode the events as consecutive batches."""
    batches, offset = [], 0
    for event in log:
        if isinstance(event, End):
            batch = end_transaction_batch(
                EndTransactionMarker(event.committed, 0),
                producer_id=event.producer_id,
                producer_epoch=0,
                timestamp_ms=1,
                base_offset=offset,
            )
        else:
            batch = build_batch(
                [(1, key, value, ()) for key, value in event.pairs],
                base_offset=offset,
                codec=event.codec,
                producer_id=event.producer_id,
                transactional=event.producer_id != NO_PRODUCER,
            )
        batches.append(batch)
        offset = read_header(batch).next_offset
    return batches


def compacted(log: Sequence[Commit | End]) -> Contents:
    """Return the latest value of each key, ignoring aborted and open transactions."""
    newest: dict[bytes, tuple[int, bytes | None]] = {}
    waiting: dict[int, list[tuple[int, bytes, bytes | None]]] = {}
    offset = 0
    for event in log:
        written = []
        if isinstance(event, End):
            ended = waiting.pop(event.producer_id, [])
            written = ended if event.committed else []
            offset += 1
        else:
            for key, value in event.pairs:
                written.append((offset, key, value))
                offset += 1
            if event.producer_id != NO_PRODUCER:
                waiting.setdefault(event.producer_id, []).extend(written)
                written = []
        for at, key, value in written:
            if key not in newest or newest[key][0] < at:
                newest[key] = at, value
    return {key: value for key, (_, value) in newest.items()}


def select(batches: Sequence[bytes]) -> SelectedRecords:
    latest = LatestRecords()
    for batch in batches:
        latest.add(read_header(batch), batch)
        run_to_completion(latest.index_keys())
    return run_to_completion(latest.finish())


def take(selected: SelectedRecords, batches: Sequence[bytes]) -> list[Entry]:
    entries = []
    for batch in batches:
        header = read_header(batch)
        is_pending = header.base_offset in selected.pending_batches
        producer_id = header.producer_id if is_pending else NO_PRODUCER
        entries += [(producer_id, record) for record in selected.take(header, batch)]
    return entries


def read(batches: Sequence[bytes]) -> list[Entry]:
    return take(select(batches), batches)


def replayed(entries: Sequence[Entry], committed: Sequence[int] = ()) -> Contents:
    """Return the state after replaying the entries.

    The open transactions of the producers in `committed` count as committed.
    """
    contents: Contents = {}
    for producer_id, record in entries:
        if producer_id in (NO_PRODUCER, *committed):
            assert record.key is not None
            contents[record.key] = record.value
    return contents


@given(st.lists(events, max_size=30), st.sets(st.sampled_from([7, 8])), st.integers(0, 1000))
def test_the_newest_record_of_each_key_counts(
    log: list[Commit | End], committed: set[int], undecoded_bytes: int
) -> None:
    """This also holds if a transaction's marker arrives after the log was loaded."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(latest_records, "UNDECODED_BYTES_MAX", undecoded_bytes)
        patch.setattr(latest_records, "_RUN_OFFSETS", 2)
        entries = read(write(log))
    keys = [record.key for producer_id, record in entries if producer_id == NO_PRODUCER]
    assert len(keys) == len(set(keys))
    ends = [End(producer_id, committed=True) for producer_id in committed]
    assert replayed(entries, [*committed]) == compacted([*log, *ends])


def test_memory_does_not_grow_with_commits_of_varying_partitions() -> None:
    subsets = ([bit for bit in range(10) if number >> bit & 1] for number in range(1, 1024))
    batches = write([Commit([(b"%d" % bit, bytes(500)) for bit in each]) for each in subsets])
    latest = LatestRecords()
    tracemalloc.start()
    try:
        for batch in batches:
            latest.add(read_header(batch), bytes(bytearray(batch)))
            run_to_completion(latest.index_keys())
        assert tracemalloc.get_traced_memory()[1] < sum(map(len, batches)) / 5
    finally:
        tracemalloc.stop()


def test_records_that_the_cleaner_removes_between_the_two_reads_are_skipped() -> None:
    """The cleaner may drop old tombstones at any time."""
    batches = write([Commit([(b"a", None)]), Commit([(b"b", b"1")]), Commit([(b"c", None)])])
    assert replayed(take(select(batches), batches[1:2])) == {b"b": b"1"}


def test_the_later_record_wins_although_its_transaction_commits_first() -> None:
    log = [Commit([(b"a", b"1")], producer_id=7), Commit([(b"a", b"2")], producer_id=8)]
    assert replayed(read(write([*log, End(8, True), End(7, True)]))) == {b"a": b"2"}


@pytest.mark.parametrize("producer_id", [NO_PRODUCER, 7])
def test_batches_with_the_same_keys_are_superseded_without_decoding(monkeypatch, producer_id):
    commits = [
        Commit([(group + b"-0", value), (group + b"-1", value)], producer_id=producer_id)
        for value in (b"%08d" % number for number in range(100))
        for group in (b"g", b"h")
    ]
    decoded = []
    monkeypatch.setattr(
        latest_records,
        "decode_batch",
        lambda batch, limits: decoded.append(batch) or decode_batch(batch, limits),
    )
    entries = read(write([*commits, *[End(7, committed=True)] * 100]))
    assert len(decoded) < 12
    assert replayed(entries) == dict.fromkeys((b"g-0", b"g-1", b"h-0", b"h-1"), b"00000099")


def test_batches_of_equal_size_may_have_keys_at_different_positions() -> None:
    long = b"1" * 20
    first_is_long = Commit([(b"a", long), (b"b", b"")])
    second_is_long = Commit([(b"a", b""), (b"b", long)])
    other_key = Commit([(b"a", b""), (b"c", long)])
    log = [first_is_long, first_is_long, second_is_long, second_is_long, other_key]
    assert replayed(read(write(log))) == {b"a": b"", b"b": long, b"c": long}
