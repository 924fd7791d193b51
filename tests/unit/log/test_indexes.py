"""Tests the file format of the indexes, lookups, and the parsing of damaged index files."""

from struct import pack

from minikafka.server.log.formats.indexes import OffsetIndex, TimeIndex


def offset_index(*entries: tuple[int, int]) -> OffsetIndex:
    index = OffsetIndex()
    for entry in entries:
        index.add(*entry)
    return index


def test_offset_index_layout_is_big_endian_pairs() -> None:
    index = offset_index((29, 6302), (49, 12604))
    data = index.encode()
    assert data == pack(">iiii", 29, 6302, 49, 12604)
    again = OffsetIndex.decode(data)
    assert list(again.offsets) == [29, 49]
    assert list(again.positions) == [6302, 12604]


def test_offset_lookup_returns_the_last_entry_at_or_before_the_offset() -> None:
    index = offset_index((29, 6302), (49, 12604))
    assert index.lookup(28) == (-1, 0)
    assert index.lookup(29) == (29, 6302)
    assert index.lookup(48) == (29, 6302)
    assert index.lookup(1000) == (49, 12604)


def test_partial_entry_and_preallocated_zeros_are_ignored() -> None:
    data = offset_index((29, 6302), (49, 12604)).encode()
    assert len(OffsetIndex.decode(data + b"abc")) == 2
    assert len(OffsetIndex.decode(data + bytes(800))) == 2
    times = TimeIndex()
    times.add(1_760_000_000_000, 5)
    assert len(TimeIndex.decode(times.encode() + bytes(240))) == 1
    assert len(TimeIndex.decode(times.encode() + b"x")) == 1
