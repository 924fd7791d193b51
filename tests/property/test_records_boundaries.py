"""The fast scan of record boundaries gives the same result as decoding each record."""

from itertools import pairwise

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from unit.records.raw import record, varint

from minikafka.records.batch import HEADER_BYTES
from minikafka.records.boundaries import OUT_OF_ORDER, Survey, read_record, walk_records
from minikafka.records.builder import build_batch
from minikafka.records.inspection import strict_records
from minikafka.records.record import decode_records
from minikafka.records.repeats import walk_repeats
from minikafka.records.varint import MalformedRecordError, read_varint, read_varlong, varints_below
from minikafka.records.varint import varint as fast

MANY = [(b"h" * 70, b"")], [(b"", b"")] * 64
Outcome = tuple[int, int, bool] | str


def plainly(data: bytes, count: int) -> Outcome:
    """Compute the expected result of `walk_records` by decoding each record."""
    start = 0
    seen = []
    try:
        for index in range(count):
            parts = read_record(data, start)
            if parts.offset_delta != index:
                raise MalformedRecordError(OUT_OF_ORDER)
            seen.append(parts)
            start = parts.stop
    except MalformedRecordError as error:
        return f"unreadable length: {error.unreadable_length}"
    if start != len(data):
        return "unreadable length: False"
    deltas = [parts.timestamp_delta for parts in seen]
    return max(deltas), min(deltas), any(parts.key_length < 0 for parts in seen)


def compare(data: bytes, count: int) -> None:
    view = memoryview(b"-" + data)[1:]
    try:
        found: Outcome = walk_records(view, count)
    except MalformedRecordError as error:
        found = f"unreadable length: {error.unreadable_length}"
    assert found == plainly(data, count)
    assert walk_repeats(view, count) in (None, found)
    if isinstance(found, str):
        with pytest.raises(MalformedRecordError):
            walk_records(view, count, Survey())
        return
    records = list(strict_records(data, count))
    headers = sum(read_varint(data, each.headers_at)[0] for each in records)
    assert walk_records(view, count, survey := Survey(headers)) == found
    stops = [0, *(each.stop for each in records)]
    assert survey.record_bytes_max == max(stop - start for start, stop in pairwise(stops))
    with pytest.raises(MalformedRecordError):
        walk_records(view, count, Survey(headers - 1))


def offsets_in_order(data: bytes, count: int) -> bool:
    try:
        walk_records(data, count)
    except MalformedRecordError as error:
        if error.reason != OUT_OF_ORDER:
            raise
        return False
    return True


@st.composite
def bodies(draw: st.DrawFn) -> tuple[bytes, int]:
    """Generate runs of similar records, as producers write them."""
    records: list[bytes] = []
    for _ in range(draw(st.integers(1, 4))):
        value = draw(st.sampled_from([None, 0, 10, 53, 54, 55, 100, 700, 9000]))
        jitter = draw(st.sampled_from([0, 0, 0, 1, 3]))
        key = draw(st.sampled_from([None, b"", b"key", b"k" * 70, b"k" * 9000]))
        headers = draw(
            st.sampled_from([[], [], [(b"a", b"b")], [(b"", None), (b"x", b"y" * 80)], *MANY])
        )
        step = draw(st.sampled_from([0, 0, 1, 7, 90, -1, -3000, 2**18, -(2**25), 2**32, 2**40]))
        attributes = draw(st.sampled_from([0, 0, 255]))
        for _ in range(draw(st.sampled_from([1, 2, 7, 8, 9, 30, 80]))):
            index = len(records)
            size = None if value is None else b"v" * (value + (index * 7 % (jitter + 1)))
            records.append(
                record(
                    index,
                    delta=index * step // 3,
                    key=key,
                    value=size,
                    headers=headers,
                    attributes=attributes,
                )
            )
    return b"".join(records), len(records)


@given(bodies())
@settings(max_examples=150)
def test_valid_bodies(body: tuple[bytes, int]) -> None:
    data, count = body
    expected = plainly(data, count)
    assert not isinstance(expected, str)
    compare(data, count)


@given(bodies(), st.data())
@settings(max_examples=300)
def test_corrupted_bodies(body: tuple[bytes, int], data: st.DataObject) -> None:
    mangled, count = bytearray(body[0]), body[1]
    for _ in range(data.draw(st.integers(0, 3))):
        at = data.draw(st.integers(0, len(mangled) - 1))
        match data.draw(st.integers(0, 3)):
            case 0:
                mangled[at] = data.draw(st.integers(0, 255))
            case 1:
                mangled[at] ^= 1 << data.draw(st.integers(0, 7))
            case 2 if len(mangled) > 1:
                del mangled[at]
            case _:
                mangled.insert(at, data.draw(st.integers(0, 255)))
    count = max(count + data.draw(st.sampled_from([0, 0, 0, 1, -1])), 1)
    compare(bytes(mangled), count)


@given(
    st.integers(1, 200),
    st.integers(0, 199),
    st.sampled_from([0, 1, 60, 70, 300]),
    st.integers(0, 8),
    st.integers(0, 7),
)
@example(145, 63, 100, 4, 7)
@settings(max_examples=300)
def test_one_wrong_bit_in_the_head_of_a_uniform_record(
    count: int, index: int, size: int, byte: int, bit: int
) -> None:
    records = [record(each, key=None, value=b"v" * size) for each in range(count)]
    index %= count
    wrong = bytearray(records[index])
    wrong[byte % len(wrong)] ^= 1 << bit
    records[index] = bytes(wrong)
    compare(b"".join(records), count)


@given(st.integers(1, 300), st.integers(0, 299), st.integers(0, 300), st.integers(0, 70))
def test_offsets_in_order(count: int, index: int, offset: int, size: int) -> None:
    records = [record(each, delta=each * 3, value=b"v" * size) for each in range(count)]
    assert offsets_in_order(b"".join(records), count)
    index %= count
    records[index] = record(offset, value=b"v" * size)
    assert offsets_in_order(b"".join(records), count) == (offset == index)


@given(st.integers(-(2**63), 2**63 - 1))
def test_both_varints_agree(number: int) -> None:
    assert fast(number) == varint(number)
    assert read_varlong(fast(number), 0) == (number, len(fast(number)))


@pytest.mark.parametrize("size", [5, 70])
def test_every_value_of_every_byte_of_a_record(size: int) -> None:
    fields = {"key": b"k" * size, "value": b"v" * size, "headers": [(b"h", b"x"), (b"", None)]}
    first, second = (record(index, delta=size, **fields) for index in (0, 1))
    for at in range(len(first)):
        for byte in range(256):
            compare(first[:at] + bytes([byte]) + first[at + 1 :] + second, 2)


@pytest.mark.parametrize("key", [None, b"key"])
@pytest.mark.parametrize("index", [0, 1, 63, 64, 99])
def test_every_bit_of_one_among_records_of_one_size(key: bytes | None, index: int) -> None:
    records = [record(each, delta=each // 40, key=key, value=b"v" * 70) for each in range(100)]
    before, one, behind = b"".join(records[:index]), records[index], b"".join(records[index + 1 :])
    assert walk_repeats(before + one + behind, 100) == (None if key else (2, 0, True))
    for count in (99, 100, 101):
        compare(before + one + behind, count)
    for at in (*range(14), len(one) - 1):
        for bit in range(8):
            compare(before + one[:at] + bytes([one[at] ^ 1 << bit]) + one[at + 1 :] + behind, 100)


@pytest.mark.parametrize("count", [8, 64, 65, 200])
def test_values_of_one_size_around_each_width_of_a_length(count: int) -> None:
    for size in (*range(70), *range(8175, 8195)):
        compare(b"".join(record(n, key=None, value=b"v" * size) for n in range(count)), count)


@given(st.lists(st.integers(0, 62).flatmap(lambda bits: st.integers(0, 1 << bits)), min_size=1))
def test_timestamps_are_those_that_a_consumer_decodes(timestamps: list[int]) -> None:
    batch = build_batch([(each, b"key", b"value", ()) for each in timestamps])
    deltas = [each.timestamp - timestamps[0] for each in decode_records(batch)]
    assert walk_records(batch[HEADER_BYTES:], len(deltas)) == (max(deltas), min(deltas), False)


@pytest.mark.parametrize("size", [5, 70, 9000])
@pytest.mark.parametrize("width", range(1, 11))
def test_every_bit_around_a_timestamp_of_each_width(width: int, size: int) -> None:
    one = record(0, delta=-(1 << min(7 * width - 2, 63)), key=b"\1", value=b"\1" * size)
    for at in range(width + 8):
        for bit in range(8):
            compare(one[:at] + bytes([one[at] ^ 1 << bit]) + one[at + 1 :] + record(1), 2)


@pytest.mark.parametrize("last", [8200, -8201, 8200 + (1 << 13), 8200 + (1 << 20)])
def test_offsets_of_three_bytes(last: int) -> None:
    assert offsets_in_order(b"".join(map(record, [*range(8200), last])), 8201) == (last == 8200)


@pytest.fixture
def without_general_parser(monkeypatch) -> None:
    monkeypatch.delattr("minikafka.records.boundaries.read_record")
    monkeypatch.delattr("minikafka.records.boundaries.read_varlong")


@pytest.mark.usefixtures("without_general_parser")
def test_offsets_of_three_bytes_do_not_need_the_general_parser() -> None:
    assert walk_records(b"".join(map(record, range(17_000))), 17_000)


@pytest.mark.parametrize("count", [0, 1, 64, 1023, 1024, 1025, 1088, 8192, 8193, (1 << 20) + 65])
def test_the_due_offsets_are_the_varints_of_their_numbers(count: int) -> None:
    assert list(varints_below(count)) == list(map(fast, range(count)))


@pytest.mark.parametrize("last", [69, 68, 70, 69 + 64, -70])
def test_a_body_that_is_too_large_to_copy_is_checked_alike(last: int, monkeypatch) -> None:
    monkeypatch.setattr("minikafka.records.boundaries._COPY_UP_TO_BYTES", 0)
    compare(b"".join(map(record, [*range(69), last])), 70)


@pytest.mark.usefixtures("without_general_parser")
@pytest.mark.parametrize("step_ms", [0, 1000, -3_600_000, 10**10])
def test_no_realistic_timestamp_needs_the_general_parser(step_ms: int) -> None:
    body = b"".join(record(each, delta=each * step_ms) for each in range(200))
    assert set(walk_records(body, 200, Survey())[:2]) == {0, 199 * step_ms}
