"""Tests the search, the filters and the columns of the record browser."""

import cProfile
import json
import pstats

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.decoding import PARSED_MAX_BYTES, Decoder
from minikafka.operations.selecting.fields import Fields, parse_columns, summary
from minikafka.operations.selecting.selection import Selection
from minikafka.records.json_text import indented
from minikafka.records.record import Record

VALUE = rb"""{"id":9007199254740993,"price":1.10,"customer":{"id":5,"name":"Ann M\u00fcller"},
    "zip":"01234","cents":"250","paid":false,"note":null,"key":"inner","a.b":1,"url":"a\/b",
    "items":[{"sku":"tea"},{"sku":"bun"}],"tags":["new","gift"],"day":"2026-03-01"}"""
HEADERS = (("source", b"web"), ("source", b"app"), ("trace.id", b"\xfe\x01"), ("gone", None))
ORDER = Record(0, 0, (42).to_bytes(8), VALUE, HEADERS)


def selects(record: Record, search: str = "", condition: str = "") -> bool:
    """Return whether a record matches, which must not depend on the shortcut for later records."""
    first, later = (Selection(Decoder("t"), search, condition) for _ in range(2))
    later.has_read_fields = True
    is_included = first.includes(record)
    assert later.includes(record) == is_included
    return is_included


@pytest.mark.parametrize(
    ("search", "is_found"),
    [
        ('"id": 5', True),
        ('"id":5', True),
        ('"customer": {\n    "id": 5,', True),
        ("ANN MÜLLER", True),
        (r"M\u00fcller", True),
        ("a/b", True),
        ("42", True),
        ("fe 01", True),
        ('"source": "app"', True),
        ("trace.id", True),
        ('"id": 6', False),
        ("AnnMüller", False),
        ("t e a", False),
        (".*", False),
    ],
)
def test_search_matches_the_displayed_and_the_stored_text(search, is_found):
    assert selects(ORDER, search) == is_found


@pytest.mark.parametrize("search", ["ORDER-7", '"to": "a \\"b\\""', '"gone": null', '"n": 1'])
def test_search_finds_a_plain_key_and_plain_headers_as_they_are_displayed(search):
    headers = (("to", b'a "b"'), ("gone", None), ("json", b'{"n":1}'))
    assert selects(Record(0, 0, b"Order-7", b"{}", headers), search)


@given(st.dictionaries(st.text(), st.text() | st.lists(st.integers())), st.booleans(), st.data())
def test_any_part_of_the_displayed_json_is_found(document, is_ascii, data):
    stored = json.dumps(document, ensure_ascii=is_ascii, separators=(",", ":"))
    shown = indented(stored, 10**6)
    record = Record(0, 0, None, stored.encode())
    assert selects(record, shown[data.draw(st.slices(len(shown)).map(_without_step))])


def _without_step(part: slice) -> slice:
    return slice(part.start, part.stop)


@pytest.mark.parametrize(
    ("condition", "holds"),
    [
        ("customer.id = 5", True),
        ("value.customer.id==5.0", True),
        ("customer.id = 50", False),
        ("id = 5", False),
        ("$.customer.id = 5 and $['key'] = inner", True),
        ("day = 2026-03-01T01:00+01:00", True),
        ("id = 9007199254740993", True),
        ("id = 9007199254740992", False),
        ("id > 9007199254740992", True),
        ("price = 1.1", True),
        ("cents >= 99", True),
        ("zip = 01234", True),
        ("zip = 1234", False),
        ("day < 2026-10", True),
        ("customer.name = 'Ann Müller'", True),
        ('customer.name = "ann müller"', False),
        ("customer.name CONTAINS müll", True),
        ("value contains müll", True),
        ("paid = false and note = null", True),
        ('paid = "false"', False),
        ("paid = 0", False),
        ("items.sku = bun", True),
        ("items[0].sku = bun", False),
        ("items[7] exists", False),
        ("tags = gift", True),
        ("tags != gift", False),
        ("tags != old", True),
        ("nothing != 1", False),
        ("nothing missing and note exists", True),
        ('"a.b" = 1 && value["a.b"] = 1', True),
        ("key = 42 and value.key = inner", True),
        ("header.source = app", True),
        ("headers.trace.id = 'fe 01'", True),
        ("header.gone = null and header.other missing", True),
        ("id = 1 and id = 2 or price = 1.1", True),
        ("id = 1 or id = 2 and price = 1.1", False),
        ("id = 1e999999999999999999999", False),
    ],
)
def test_filter(condition, holds):
    assert selects(ORDER, condition=condition) == holds


@pytest.mark.parametrize("value", [None, b"", b"\xff", b"{oops", b"[" * 100_000], ids=range(5))
def test_records_without_fields_do_not_match_a_field(value):
    record = Record(0, 0, None, value)
    assert not selects(record, condition="id = 5 or id != 5 or id < 5 or id contains 5")
    assert selects(record, condition="value = null") == (value is None)


@pytest.mark.parametrize(
    ("condition", "reason"),
    [
        ("customer.id", "Expected =, !="),
        ("id =", "Expected a value after"),
        ("id === 5", "Expected a value at"),
        ("= 5", "Expected a field"),
        ("name = Ann Lee", "Put quotes around"),
        ("id = 5 and", "Expected a field"),
        ("len(value) > 0", "Expected =, !="),
        (r'id = "\x"', "invalid escape"),
        (" or ".join(["a = 1"] * 21), "at most 20 conditions"),
    ],
)
def test_invalid_filter_is_explained(condition, reason):
    with pytest.raises(FilterError, match=reason):
        selects(ORDER, condition=condition)


def test_record_that_is_too_large_to_filter_is_reported():
    selection = Selection(Decoder("t"), "", "id = 5")
    assert not selection.includes(Record(0, 0, None, b'{"id":5}' + b" " * PARSED_MAX_BYTES))
    assert selection.omissions() == [
        "The filter could not be applied to the fields of some records, because they are too large."
    ]


def test_columns_keep_digits_and_collect_the_fields_of_arrays():
    fields = Fields(Decoder("t"), ORDER)
    paths = parse_columns("id, price customer,items.sku header.source nothing")
    assert [summary(fields.at(each)) for each in paths] == [
        "[9007199254740993]",
        "[1.10]",
        '[{"id": 5, "name": "Ann Müller"}]',
        '["tea", "bun"]',
        '["web", "app"]',
        "[]",
    ]


NOON = [
    "2026-03-01 12:00:00+00:00",
    "2026-03-01T12:00:00.000Z",
    "2026-03-01 12:00",
    "2026-03-02T01:00+1300",
    "2026-03-01 07:00:00-05",
    "2026-03-01T13:00+01:00[Europe/Paris]",
]


@pytest.mark.parametrize("at", [*NOON, *(1772366400 * 1000**power for power in range(4))])
def test_times_are_compared_as_instants(at):
    record = Record(0, 0, None, json.dumps({"at": at}).encode())
    for noon in NOON:
        assert selects(record, condition=f"at = {noon} and at <= '{noon}' and at >= {noon}")
        assert not selects(record, condition=f"at != {noon} or at < {noon} or at > {noon}")
    assert selects(record, condition="at > 2026-03-01 and at < 2026-03-01T12:00:00.000000001Z")


def test_times_of_day_parts_of_times_and_text_that_is_no_time():
    record = Record(0, 0, None, b'{"at": "2026-03-01 12:00", "t": "09:00:00", "$": {"s": "x"}}')
    assert selects(record, condition="t = 09:00 and at contains 2026-03-01T12 and $.s = x")
    assert not selects(record, condition="$.s > 2026-03-01 or t < 2026-03-01")


@pytest.mark.parametrize(
    ("at", "notes"), [(20513, 1), (63072000000, 1), (1772366400000, 0), (0, 0)]
)
def test_filter_warns_about_days_and_early_milliseconds_whose_unit_it_guesses(at, notes):
    selection = Selection(Decoder("t"), "", "at > 2026-01-01")
    selection.includes(Record(0, 0, None, b'{"at": %d}' % at))
    assert len(selection.omissions()) == notes


def test_one_decoded_record_counts_whatever_surrounds_it():
    selection, seen = Selection(Decoder("t"), "", "value.id = 1"), []
    for value in (b"\xff\xfe", None, b'{"id": 2}', None, b"\xff\xfe"):
        selection.includes(Record(0, 0, None, value, ()))
        seen.append(selection.has_read_fields)
    assert (seen, selection.unreadable_count) == ([False, False, True, True, True], 2)


@pytest.mark.parametrize(
    ("value", "counts"),
    [(b"\xff", [1, 2]), (b"plain", [1, 2]), (b'{"id": 7', [1, 2]), (b'{"id": 2', [1, 1])],
)
def test_only_json_that_cannot_match_is_left_out_of_the_undecodable_records(value, counts):
    selection, seen = Selection(Decoder("t"), "", "id = 7"), []
    for each in (value, b'{"id": 2}', value):
        selection.includes(Record(0, 0, None, each, ()))
        seen.append(selection.unreadable_count)
    assert seen[1:] == counts


@pytest.mark.parametrize(
    ("value", "condition"),
    [
        (None, "$ = null"),
        (b' \n{"a": 12.5}', "a = 125e-1"),
        (rb'{"a": "1\u002e5"}', "a = 1.5"),
        (b'{"a": "x.y"}', "a = x.y"),
        (rb'{"a": "x\u002ey"}', "a = x.y"),
        (rb'{"a": "x\ty"}', r'a = "x\ty"'),
    ],
)
def test_equality_finds_a_value_that_is_spelled_differently(value, condition):
    assert selects(Record(0, 0, None, value), condition=condition)


def test_records_after_the_first_decoded_one_take_less_work():
    record = Record(0, 0, None, b'{"id": 2}', ())

    def calls(selection):
        with cProfile.Profile() as profile:
            selection.includes(record)
        return pstats.Stats(profile).total_calls

    used, fresh = (Selection(Decoder("t"), "", "value.id = 1") for _ in range(2))
    used.includes(record)
    assert calls(used) < 0.7 * calls(fresh)
