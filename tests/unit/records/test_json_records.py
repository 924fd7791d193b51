"""Tests converting records to and from JSON."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.records.json_input import Line, object_members, parse_record
from minikafka.records.json_records import record_json

DATA = st.none() | st.binary()
HEADERS = st.lists(st.tuples(st.text(), DATA), max_size=3).map(tuple)


@given(key=DATA, value=DATA, headers=HEADERS)
def test_records_round_trip_through_json(
    key: bytes | None, value: bytes | None, headers: tuple[tuple[str, bytes | None], ...]
) -> None:
    text = record_json("t", 1, 5, 1760000000000, key, value, headers)
    assert "\n" not in text
    assert parse_record(text.encode("utf-8", "surrogatepass")) == Line(
        value, key, headers, 1, 1760000000000, "t"
    )


def test_non_utf8_bytes_are_written_as_base64() -> None:
    shown = json.loads(record_json("t", 0, 0, 0, b"\xff\xfe", b"text", ()))
    assert shown["key"] == {"base64": "//4="}
    assert shown["value"] == "text"


def test_all_fields_are_optional() -> None:
    assert parse_record(b'{"value": "v"}') == Line(b"v")
    assert parse_record(b'{"headers": {"a": "1"}}') == Line(None, None, (("a", b"1"),))


def test_utf16_input_is_named_in_the_error() -> None:
    with pytest.raises(ValueError, match="UTF-16"):
        parse_record('{"value": "v"}'.encode("utf-16"))


@pytest.mark.parametrize(
    "text",
    [
        b"",
        b"[]",
        b'{"valeu": "v"}',
        b'{"value": 5}',
        b'{"value": {"base64": "!"}}',
        b'{"value": {"base64": "", "x": 1}}',
        b'{"partition": "0"}',
        b'{"partition": true}',
        b'{"topic": 1}',
        b'{"headers": [["a"]]}',
        b'{"headers": "a"}',
    ],
)
def test_invalid_line_is_rejected(text: bytes) -> None:
    with pytest.raises(ValueError):  # The messages vary, but the exception type is the same.
        parse_record(text)


def test_a_document_is_sent_as_its_text() -> None:
    line = parse_record(b'{"key": [1], "value": {"sum": 0.10000000000000000001, "a": "}"}}')
    assert line == Line(b'{"sum": 0.10000000000000000001, "a": "}"}', b"[1]")


def test_headers_of_rpk_are_accepted() -> None:
    line = parse_record(b'{"headers": [{"key": "a", "value": "1"}, {"key": "a"}]}')
    assert line.headers == (("a", b"1"), ("a", None))


def test_only_an_exported_record_may_have_a_timestamp_in_seconds() -> None:
    assert parse_record(b'{"offset": 0, "timestamp": 1769817600}').timestamp_ms == 1769817600
    with pytest.raises(ValueError, match="as 1769817600000"):
        parse_record(b'{"timestamp": 1769817600}')


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (b'{"id": 5}', "omit --json"),
        (b"{", "one line"),
        (b'{"value": {},}', "one line"),
        (b"[" * 100_000, "one line"),
        (b'{"value": {}, "valueSchema": {"id": 1}}', "--encode"),
    ],
    ids=["plain object", "indented", "comma", "deep", "decoded"],
)
def test_errors_say_what_to_do(text: bytes, advice: str) -> None:
    with pytest.raises(ValueError, match=advice):
        parse_record(text)


@given(
    st.lists(
        st.sampled_from(
            [*'{}[],: "\\\r', '"value": {', '"key"', '"v\\u0061lue":', "1", '{"a": 1.0}', "null"]
        ),
        max_size=8,
    ),
    st.sampled_from(["", '{"value": {}', '{"key": [1], "value": {"value": {}},']),
    st.sampled_from(["", "}"]),
)
def test_documents_agree_with_the_json_module(pieces: list[str], start: str, end: str) -> None:
    text = start + "".join(pieces) + end
    try:
        expected = json.loads(text)
    except ValueError:
        with pytest.raises(ValueError, match="not valid JSON"):
            parse_record(text.encode())
        return
    if isinstance(expected, dict):
        assert {name: json.loads(each) for name, each in object_members(text).items()} == expected
        if expected.keys() <= {"key", "value"} and all(type(v) is dict for v in expected.values()):
            line = parse_record(text.encode())
            assert {name: json.loads(getattr(line, name)) for name in expected} == expected


@pytest.mark.parametrize(
    "text",
    [
        '{"value": {"a": 1.10}}',
        ' { "v\\u0061lue" :\t{"a": 1.10} } \r',
        '{"key": {"value": {"b": 2}}, "value": {"a": 1.10}}',
        '{"headers": [{"key": "a", "value": {"base64": ""}}], "value": {"a": 1.10}}',
        '{"value": {"a": 1.10}, "headers": []}',
        '{"value": {"b": 2}, "key": {"value": {}}, "value": {"a": 1.10}}',
    ],
)
def test_a_document_is_found_however_the_line_is_written(text: str) -> None:
    assert parse_record(text.encode()).value == b'{"a": 1.10}'
