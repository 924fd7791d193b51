"""Parses field paths such as `customer.id`, and looks up their values in a record. The console uses
these paths to filter records and to show fields as table columns.
"""

from __future__ import annotations

import json
import re
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.decoding import PARSED_MAX_BYTES, Decoded, Decoder
from minikafka.records.record import Record

if TYPE_CHECKING:
    from minikafka.operations.schema_codecs.documents import Part

QUOTED: Final = r"""(?:"(?:[^"\\]|\\.)*+"|'[^']*+')"""
_NAME: Final = r"""[^\s.\[\]"'=!<>~,()&|]++"""
_STEP: Final = re.compile(rf"\.?({_NAME})|\.?({QUOTED})|\[({QUOTED})\]|\[([0-9]{{1,9}})\]")
_COLUMNS_MAX: Final = 12
_ITEMS_SHOWN: Final = 10
_CHARACTERS_SHOWN: Final = 1000


class Number(str):
    """A JSON number, kept as text so that it is never rounded."""

    __slots__ = ()


_JSON: Final = json.JSONDecoder(parse_int=Number, parse_float=Number, parse_constant=Number)


class Path(NamedTuple):
    """The path to a field of a record, such as `value.customer.id`.

    `root` says whether the field is in the key, the value or a header. `steps` holds the member
    names and array indexes that lead to the field. For a header, `steps` holds only the header's
    name.
    """

    text: str
    root: Part | Literal["header"]
    steps: tuple[str | int, ...]


def read_path(text: str, start: int) -> tuple[Path, int]:
    """Parse the field path, such as `customer.id`, that begins at index `start` of `text`. Return
    the path and the index at which it ends.

    A path that does not start with `key`, `value` or `header.` refers to a field of the record's
    value. Raises FilterError if no path begins at `start`.
    """
    steps: list[str | int] = []
    end = start
    while found := _STEP.match(text, end):
        name, quoted, bracketed, index = found.groups()
        steps.append(int(index) if index else name or unquote(quoted or bracketed))
        end = found.end()
    if not steps:
        raise FilterError(f"Expected a field such as customer.id {position_in(text, start)}.")
    written, (first, *rest) = text[start:end], steps
    if written[0] not in "\"'[":
        if first in ("key", "value"):
            return Path(written, "key" if first == "key" else "value", tuple(rest)), end
        if first in ("header", "headers") and rest:
            return Path(written, "header", (".".join(map(str, rest)),)), end
    return Path(written, "value", tuple(steps)), end


def parse_columns(text: str) -> list[Path]:
    """Parse a list of field paths such as `customer.id, total`, separated by commas or spaces.
    Raises FilterError if a path is invalid.
    """
    paths: list[Path] = []
    while text := text.lstrip(", \t"):
        path, end = read_path(text, 0)
        paths.append(path)
        text = text[end:]
        if len(paths) > _COLUMNS_MAX:
            raise FilterError(f"At most {_COLUMNS_MAX} fields can be shown as columns.")
    return paths


def unquote(text: str) -> str:
    """Remove the quotes from a string literal. Escapes are decoded as in JSON, unless the literal
    is in single quotes.
    """
    try:
        return text[1:-1] if text[0] == "'" else str(json.loads(text))
    except ValueError:
        raise FilterError(f"The string {text} has an invalid escape.") from None


def position_in(text: str, start: int) -> str:
    """Return a phrase such as `at “= 5”` that tells the user where in `text` a syntax error is."""
    return f"at “{text[start:][:30]}”" if text[start:].strip() else f"after “{text.strip()[-30:]}”"


class Fields:
    """Looks up field paths such as `customer.id` in one record. The record's key and value are each
    parsed at most once.

    `is_too_large` becomes true if a lookup needed a key or value that is too large to parse, and
    `is_unreadable` if it needed a field of one that could not be parsed for any reason.
    """

    __slots__ = ("_decoded", "_decoder", "_documents", "_record", "is_too_large", "is_unreadable")

    def __init__(self, decoder: Decoder, record: Record) -> None:
        self._decoder = decoder
        self._record = record
        self._decoded: dict[Part, Decoded | None] = {}
        self._documents: dict[Part, Any] = {}
        self.is_too_large = self.is_unreadable = False

    def at(self, path: Path) -> list[Any]:
        """Return all values that the record has at a field path. There can be several if a header
        is repeated, or if the path passes through a JSON array without selecting an index.
        """
        if path.root == "header":
            found = (data for name, data in self._record.headers if name == path.steps[0])
            return [decoded and decoded.text for decoded in map(self._decoder.header, found)]
        if path.root not in self._documents:
            self._documents[path.root] = self._parsed(self.part(path.root))
        document = self._documents[path.root]
        self.is_unreadable |= bool(path.steps) and isinstance(document, str)
        return values_at(document, path.steps)

    @property
    def has_read_fields(self) -> bool:
        """Whether a lookup has parsed the key or the value. A tombstone has nothing to parse."""
        return any(not isinstance(each, str | None) for each in self._documents.values())

    def whole(self, part: Part) -> str | None:
        """Return the text of the whole key or value, or None if it is null."""
        decoded = self.part(part)
        return None if decoded is None else decoded.text

    def part(self, part: Part) -> Decoded | None:
        """Return the decoded key or value without parsing it, or None if it is null."""
        if part not in self._decoded:
            self._decoded[part] = self._decoder.part(self._record, part)
        return self._decoded[part]

    def _parsed(self, decoded: Decoded | None) -> Any:
        if decoded is None:
            return None
        if not decoded.is_json:
            return decoded.text
        if len(decoded.text) > PARSED_MAX_BYTES:
            self.is_too_large = True
            return decoded.text
        try:
            return _JSON.decode(decoded.text)
        except ValueError, RecursionError:
            return decoded.text


def values_at(document: Any, steps: tuple[str | int, ...]) -> list[Any]:
    """Return all values that a parsed JSON document has at the end of a path's `steps`."""
    found = document
    for step in steps:  # Most paths only lead through objects, which needs no lists.
        if type(found) is not dict or step not in found:
            break
        found = found[step]
    else:
        return [found]
    values = [document]
    # As in JSONPath, `$` is the document itself, unless that has a field of this name.
    is_rooted = steps[0] == "$" and not any(
        type(each) is dict and "$" in each for each in items(values)
    )
    for step in steps[is_rooted:]:
        if isinstance(step, int):
            values = [each[step] for each in values if type(each) is list and step < len(each)]
        else:
            values = [each[step] for each in items(values) if type(each) is dict and step in each]
    return values


def items(values: list[Any]) -> list[Any]:
    """Flatten `values` by one level: replace each list in it with that list's items."""
    if list not in map(type, values):
        return values
    return [item for each in values for item in (each if type(each) is list else (each,))]


def summary(value: Any, depth: int = 2) -> str:
    """Format a parsed JSON value as a one-line preview. The preview shows only `depth` levels of
    nesting, and only the first few items of each array or object.
    """
    if not isinstance(value, dict | list):
        if isinstance(value, Number):
            return value[:_CHARACTERS_SHOWN]
        return json.dumps(
            value[:_CHARACTERS_SHOWN] if isinstance(value, str) else value, ensure_ascii=False
        )
    count = _ITEMS_SHOWN if depth else 0
    more = ["…"] if len(value) > count else []
    if isinstance(value, list):
        return f"[{', '.join([summary(each, depth - 1) for each in value[:count]] + more)}]"
    pairs = islice(value.items(), count)
    shown = [f"{summary(name)}: {summary(each, depth - 1)}" for name, each in pairs]
    return f"{{{', '.join(shown + more)}}}"
