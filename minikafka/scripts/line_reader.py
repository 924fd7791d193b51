"""Turns the input lines of `kafka-console-producer` into records, as `LineMessageReader` does."""

import re
from collections.abc import Mapping
from itertools import combinations
from typing import Final, NamedTuple

from minikafka.cli.exits import ToolError
from minikafka.scripts.java import is_true

_SEPARATORS: Final = {
    "headers.delimiter": "\t",
    "headers.separator": ",",
    "headers.key.separator": ":",
    "key.separator": "\t",
}


class LineError(ToolError):
    """Raised if an input line is malformed, or if the configured separators are invalid or conflict
    with each other.
    """

    def __init__(self, text: str) -> None:
        super().__init__(f"org.apache.kafka.common.KafkaException: {text}")


class Line(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class LineReader:
    """Parses lines of the form `HEADERS<tab>KEY<tab>VALUE`, whose first two parts are optional."""

    def __init__(self, properties: Mapping[str, str]) -> None:
        self._separators = {name: properties.get(name, text) for name, text in _SEPARATORS.items()}
        self._has_headers = is_true(properties.get("parse.headers"))
        self._has_key = is_true(properties.get("parse.key"))
        self._is_lenient = is_true(properties.get("ignore.error"))
        self._null = properties.get("null.marker")
        self._number = 0
        marks = {"null.marker": self._null, **self._separators}
        for first, second in combinations(marks, 2):
            may_be_equal = second == "key.separator" and first != "null.marker"
            if marks[first] == marks[second] and not may_be_equal:
                raise LineError(f"{first} and {second} may not be equal")
        try:
            self._between_headers = re.compile(self._separators["headers.separator"])
        except re.error, RecursionError, OverflowError:
            raise LineError("headers.separator is not a valid regular expression") from None

    def parse(self, line: str) -> Line:
        """Parse an input line into a key, a value and headers. Raises LineError if an expected
        separator is missing, unless the property `ignore.error` is true.
        """
        self._number += 1
        headers, key, rest = None, None, line
        if self._has_headers:
            headers, rest = self._split(rest, "headers.delimiter", line)
        if self._has_key:
            key, rest = self._split(rest, "key.separator", line)
        pairs = [] if headers in (None, self._null) else self._between_headers.split(headers or "")
        while len(pairs) > 1 and not pairs[-1]:  # Java's `split` drops empty parts at the end.
            pairs.pop()
        return Line(self._bytes(key), self._bytes(rest), [self._header(each) for each in pairs])

    def _split(self, text: str, name: str, line: str) -> tuple[str | None, str]:
        separator = self._separators[name]
        if (position := text.find(separator)) >= 0:
            return text[:position], text[position + len(separator) :]
        if self._is_lenient:
            return None, text
        raise LineError(
            f"No {name.replace('.', ' ')} found on line number {self._number}: '{line}'"
        )

    def _header(self, pair: str) -> tuple[str, bytes | None]:
        separator = self._separators["headers.key.separator"]
        if (position := pair.find(separator)) < 0:
            if self._is_lenient:
                return pair, None
            raise LineError(
                f"No header key separator found in pair '{pair}' on line number {self._number}"
            )
        if pair[:position] == self._null:
            raise LineError(
                f"Header keys should not be equal to the null marker '{self._null}' as they can't "
                "be null"
            )
        return pair[:position], self._bytes(pair[position + len(separator) :])

    def _bytes(self, text: str | None) -> bytes | None:
        return None if text is None or text == self._null else text.encode()
