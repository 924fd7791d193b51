"""The format of the journal's files, and the choice of the entries that are replayed."""

import tracemalloc

import pytest
from unit.log.making import batch

from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.formats.journal import (
    BLOCK_BYTES,
    Entry,
    Header,
    encode_entry,
    encode_header,
    encode_round,
)
from minikafka.server.log.recovery.journal_index import index_journal, missing_batches

A, B = (b"a" * 16, 0), (b"a" * 16, 1)


def entry(start, end, log_id=A, data=b"x"):
    return encode_entry(log_id, start, end, 3, data if end > start else b"")


def journal_file(*rounds, generation=0, salt=7, first_number=0):
    encoded = (encode_round(salt, n, each) for n, each in enumerate(rounds, first_number))
    return encode_header(Header(generation, salt)) + b"".join(encoded)


def index_of(*files):
    readers = [lambda size, at, data=data: data[at : at + size] for data in files]
    return run_to_completion(index_journal(readers))


def spans(index, log_id=A):
    entries = index.logs[log_id].beyond(-1) if log_id in index.logs else ()
    return [(each.start_offset, each.end_offset) for each in entries]


def flipped(data, position):
    return data[:position] + bytes([data[position] ^ 0x80]) + data[position + 1 :]


THREE_ROUNDS = journal_file([entry(0, 1)], [entry(1, 2)], [entry(2, 3)])


def test_the_stored_format_does_not_change():
    data = journal_file([encode_entry(B, 2, 5, -1, b"xyz")], generation=4, first_number=9)
    assert len(data) == 2 * BLOCK_BYTES
    header = data[:BLOCK_BYTES].rstrip(b"\0")
    assert header.hex() == "4d4b4a3100000000000000040000000000000007041bffec"
    assert data[BLOCK_BYTES:].rstrip(b"\0").hex(" ", -4).split() == [
        *("00000000", "00000007", "00000000", "00000009", "0000002f", "ca5aa1c1"),
        *["61616161"] * 4,
        *("00000001", "00000000", "00000002", "00000000", "00000005", "ffffffff", "00000003"),
        "78797a",
    ]
    assert list(index_of(data).logs[B].beyond(0)) == [Entry(2, 5, -1, b"xyz")]


def test_files_are_read_in_the_order_of_their_generations():
    newer = journal_file([entry(2, 4)], generation=2, salt=8, first_number=1)
    index = index_of(newer, journal_file([entry(0, 2), entry(7, 9, B)], generation=1))
    assert (spans(index), spans(index, B)) == ([(0, 2), (2, 4)], [(7, 9)])
    assert (index.oldest_first, index.is_damaged) == ([1, 0], False)
    assert [each.end_offset for each in index.logs[A].beyond(2)] == [4]


@pytest.mark.parametrize(
    ("later", "valid"),
    [
        ((6, 7), [(0, 2), (2, 4), (4, 6), (6, 7)]),
        ((9, 10), [(0, 2), (2, 4), (4, 6), (9, 10)]),  # A single flush came in between.
        ((3, 5), [(0, 2), (3, 5)]),
        ((4, 4), [(0, 2), (2, 4)]),
        ((0, 0), []),
    ],
)
def test_an_entry_voids_those_of_its_log_that_end_beyond_its_start(later, valid):
    earlier = [entry(0, 2), entry(2, 4), entry(4, 6), entry(0, 9, B)]
    index = index_of(journal_file(earlier, [entry(*later)]))
    assert (spans(index), spans(index, B)) == (valid, [(0, 9)])


def test_rounds_of_an_earlier_use_are_void():
    reused = journal_file([entry(10, 11)], generation=2, salt=8)
    index = index_of(reused + THREE_ROUNDS[len(reused) :])
    assert (spans(index), index.is_damaged) == ([(10, 11)], False)


def test_a_round_inside_a_record_is_not_replayed():
    padding = bytes(BLOCK_BYTES - 24 - len(entry(0, 0)))
    forged = padding + encode_round(8, 1, [entry(0, 9, B)])
    index = index_of(flipped(journal_file([entry(0, 1, data=forged)]), BLOCK_BYTES))
    assert index.logs == {}


@pytest.mark.parametrize("kept_bytes", [1, 23, 24, 60])
@pytest.mark.parametrize("filling", [b"", bytes(BLOCK_BYTES)], ids=["short", "zeros"])
def test_a_torn_last_round_is_no_damage(kept_bytes, filling):
    index = index_of(THREE_ROUNDS[: 3 * BLOCK_BYTES + kept_bytes] + filling)
    assert (spans(index), index.is_damaged) == ([(0, 1), (1, 2)], False)


def test_any_flipped_byte_of_an_earlier_round_is_damage_and_costs_only_that_round():
    for position in range(24 + len(entry(1, 2))):
        index = index_of(flipped(THREE_ROUNDS, 2 * BLOCK_BYTES + position))
        assert (spans(index), index.is_damaged) == ([(0, 1), (2, 3)], True)


def test_a_bad_header_and_a_missing_round_are_damage():
    newer = journal_file([entry(3, 4)], generation=1, salt=8, first_number=3)
    assert not index_of(THREE_ROUNDS, newer).is_damaged
    for older in (b"", THREE_ROUNDS[:-BLOCK_BYTES], *(flipped(THREE_ROUNDS, n) for n in range(24))):
        index = index_of(older, newer)
        assert (spans(index)[-1], index.is_damaged) == ((3, 4), True)


def test_an_entry_takes_less_than_20_bytes_of_memory():
    """Two full files have 600,000 of the smallest entries, and a node may have only 128 MiB."""
    data = journal_file(*([entry(n, n + 1, (A[0], p)) for p in range(50)] for n in range(400)))
    tracemalloc.start()
    try:
        index = index_of(data)
        peak_bytes = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert sum(map(len, index.logs.values())) == 20_000
    assert peak_bytes < 20 * 20_000


FIRST = bytes(batch(2, base_offset=10, leader_epoch=4))
SECOND = bytes(batch(3, base_offset=12, leader_epoch=5))


@pytest.mark.parametrize(
    ("log_end_offset", "latest_epoch", "missing"),
    [
        (10, 3, FIRST + SECOND),
        (10, -1, FIRST + SECOND),
        (12, 4, SECOND),
        (9, 3, None),
        (10, 2, None),
        (12, 3, None),
        (12, 6, None),
    ],
    ids=["all", "empty log", "rest", "hole", "other epoch", "older epoch", "newer epoch"],
)
def test_only_batches_that_continue_a_log_are_missing(log_end_offset, latest_epoch, missing):
    found = missing_batches(Entry(10, 15, 3, FIRST + SECOND), log_end_offset, latest_epoch)
    assert found == missing
