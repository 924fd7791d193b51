"""Tests how `produce --key-field` and `--time-field` read a line."""

import json
import re

import pytest

from minikafka.cli.commands.produce.rows import Rows
from minikafka.cli.exits import UsageError
from minikafka.cli.notation.times import date_ms
from minikafka.records.json_input import Line

NOON_MS = 1_769_860_800_000


def test_the_line_is_the_value_as_it_is():
    line = b' {"id":7, "sum": 0.10000000000000000001,"t":1769860800000,"\\u00e9": "\xc3\xa9"} '
    assert Rows("id", "t").parse(line + b"\r") == Line(line, b"7", timestamp_ms=NOON_MS)


def test_the_byte_order_mark_of_a_concatenated_file_is_dropped():
    rows, line = Rows("id", None), '{"id": "7"}'.encode("utf-8-sig")
    assert (rows.parse(line), rows.key_document(line)) == (Line(b'{"id": "7"}', b"7"), b'"7"')


@pytest.mark.parametrize(
    ("path", "row", "key"),
    [
        ("a.b", {"a": {"b": "é"}, "a.b": "other"}, "é"),
        ('"a.b"', {"a": {"b": "other"}, "a.b": "007"}, "007"),
        ("$.a[1]", {"a": [1, -2]}, "-2"),
        ("a.b", {"a": [{"b": 2**64 + 1}]}, "18446744073709551617"),
        ("value.key", {"key": ""}, ""),
        ("[0]", [0], "0"),
    ],
)
def test_keys(path, row, key):
    assert Rows(path, None).parse(json.dumps(row).encode()).key == key.encode()


@pytest.mark.parametrize(
    ("time", "later_ms"),
    [
        ("2026-01-31T12:00:00Z", 0),
        ("2026-01-31 12:00", 0),
        ("2026-01-31T14:00:00.123+02:00", 123),
        ("2026-01-31T11:59:59.999999999Z", -1),
        ("20260131", -12 * 3_600_000),
        ("1970-01-01", -NOON_MS),
        ("1769860800001", 1),
        (NOON_MS, 0),
        (NOON_MS + 0.9, 0),
    ],
)
def test_times_are_read_as_in_the_options(time, later_ms):
    found = Rows(None, "t").parse(json.dumps({"t": time}).encode()).timestamp_ms
    assert found == NOON_MS + later_ms == date_ms(str(time), "-o")


@pytest.mark.parametrize(
    ("time", "reason"),
    [
        *((each, "in seconds") for each in (1769860800, "1769860800", 1769860800.5, 0, -1)),
        (315_532_799_999, "before 1980"),
        (NOON_MS * 1000, "13 digits"),
        ("20260131120000", "13 digits"),
        ("9" * 5000, "milliseconds"),
        ("0001-01-01T00:00:00Z", "before 1970"),
        *((each, "ISO 8601") for each in ("now", "-1h", "01/02/2026", "")),
        *((each, "neither") for each in (None, True, float("nan"), [NOON_MS], {"a": 1})),
    ],
    ids=lambda each: str(each)[:24],
)
def test_doubtful_times_are_refused(time, reason):
    with pytest.raises(ValueError, match=f"^the time t is .*, which .*{reason}"):
        Rows(None, "t").parse(json.dumps({"t": time}).encode())


@pytest.mark.parametrize("time", ["2026-01-31+02:00", "2026-01-31-05", "20260131+0200"])
def test_the_offset_of_a_date_is_not_taken_for_its_time_of_day(time):
    with pytest.raises(ValueError, match="ISO 8601"):
        Rows(None, "t").parse(json.dumps({"t": time}).encode())
    with pytest.raises(UsageError, match="2026-01-31T12:00"):
        date_ms(time, "-o")


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (b'{"ID": 1}', 'the field id is missing from {"ID": 1}'),
        (b'{"id": null}', "is null, not a string or an integer"),
        (b'{"id": 1.0}', "is 1.0, not a string"),
        (b'{"id": true}', "is true, not a string"),
        (b'{"id": ["a"]}', "not a string"),
        (b'{"id": "\\ud800"}', "surrogate"),
        (b'{"id": "a", "b": "\xe9"}', "not UTF-8"),
        (b'[{"id": 1}, {"id": 2}]', "has 2 values"),
        (b'{"id": 1}\r{"id": 2}', "not valid JSON"),
        (b"id,t", "not valid JSON"),
        ('{"id": 1}'.encode("utf-16-le"), "UTF-16"),
    ],
)
def test_invalid_lines_are_refused(line, reason):
    with pytest.raises(ValueError, match=re.escape(reason)):
        Rows("id", None).parse(line)


@pytest.mark.parametrize(
    ("path", "advice"),
    [("", "Expected a field"), ("a b", "quotes"), ("key", "value.key"), ("header.a", "value.head")],
)
def test_invalid_paths_are_refused(path, advice):
    with pytest.raises(UsageError, match=advice):
        Rows(path, None)
