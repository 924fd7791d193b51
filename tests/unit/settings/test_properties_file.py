"""The parser for Java properties files."""

import pytest

from minikafka.server.settings.properties import parse_properties
from minikafka.text.properties import PropertiesError


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a=1\nb=2", {"a": "1", "b": "2"}),
        ("a = 1\nb : 2\nc 3\nd\t=\t4", {"a": "1", "b": "2", "c": "3", "d": "4"}),
        ("a=\nb\n", {"a": "", "b": ""}),
        ("# no\n  ! no either\na=1 # part of it", {"a": "1 # part of it"}),
        ("a=1\\\n   2\\\n 3", {"a": "123"}),
        ("a=1\\\n# no comment", {"a": "1# no comment"}),
        ("a=1\\\\\nb=2", {"a": "1\\", "b": "2"}),
        ("# a\\\nb=1", {"b": "1"}),
        ("a\\=b\\:c\\ d=e", {"a=b:c d": "e"}),
        ("a==b=c", {"a": "=b=c"}),
        ("a : = b", {"a": "= b"}),
        ("a=\\t\\n\\x\\u00e9\\\\", {"a": "\t\nx\u00e9\\"}),
        ("a=\\uD83D\\uDE00", {"a": "\U0001f600"}),
        ("a=1\r\nb=2\rc=3", {"a": "1", "b": "2", "c": "3"}),
        ("a=1  \n", {"a": "1  "}),
        ("a=1\na=2", {"a": "2"}),
        ("\\\n\nx=1", {"x": "1"}),
        ("path=C:\\\\data", {"path": "C:\\data"}),
        ("", {}),
    ],
)
def test_grammar(text: str, expected: dict[str, str]) -> None:
    assert parse_properties(text) == expected


@pytest.mark.parametrize("text", ["a=\\u12", "a=\\u12g4", "\\u=1"])
def test_invalid_unicode_escape_raises(text: str) -> None:
    with pytest.raises(PropertiesError, match="hexadecimal"):
        parse_properties(text)
