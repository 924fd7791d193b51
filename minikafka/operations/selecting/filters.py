"""Parses and applies record filters such as `customer.id = 5 and header.source != web`.

A filter is a list of comparisons. It has no functions and no regular expressions, and is never
evaluated as code, so its cost is proportional to the size of a record.

If filters were code, they would run with the console's credentials. The server applies them,
because the browser would have to receive every record, and JavaScript would round 64-bit numbers.
"""

import operator
import re
from collections.abc import Callable, Mapping
from datetime import datetime
from decimal import Decimal
from typing import Any, Final

from minikafka.operations.errors import FilterError
from minikafka.operations.selecting.fields import (
    QUOTED,
    Fields,
    Path,
    items,
    position_in,
    read_path,
    unquote,
)
from minikafka.operations.selecting.search import TextSearch
from minikafka.records.json_text import unescaped

_ORDERINGS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_CONSTANTS: Final = {None: "null", True: "true", False: "false"}
_OPERATOR: Final = re.compile(
    r"\s*+(==|!=|<=|>=|[=<>]|(?:contains|exists|missing)\b)\s*+", re.IGNORECASE
)
_TIME: Final = re.compile(
    r"(?:(?P<day>\d{4}-\d\d-\d\d)|(?=\d\d:))"
    r"(?:[Tt ]?(?P<clock>\d\d(?::\d\d){0,2})(?:[.,](?P<fraction>\d{1,18}))?"
    r"(?: ?(?P<offset>[-+]\d\d(?::?\d\d)?))?(?:[Zz]| ?UTC| ?GMT)?(?:\[[\w/+-]+\])?)?"
)
"""A date, a time of day or both, as ISO 8601, SQL databases and Java print them."""
_OPERAND: Final = re.compile(
    rf"""({QUOTED})|{_TIME.pattern}(?![^\s&|()])|[^\s"'=<>&|()][^\s&|()]*+"""
)
_CONNECTIVE: Final = re.compile(r"\s*+(?:(and\b|&&)|or\b|\|\|)\s*+", re.IGNORECASE)
_NUMBER: Final = re.compile(r"-?(?:0|[1-9][0-9]*+)(?:\.[0-9]++)?(?:[eE][-+]?[0-9]{1,9})?")
_AFTER_DAY: Final = re.compile(r"(?<=-\d\d-\d\d)[T ](?=\d)")
_CONDITIONS_MAX: Final = 20
_ATTRIBUTES: Final = ("timestamp", "offset", "partition", "topic")
"""A filter takes these for fields of the value, although the user may mean the record's own."""
_USUAL_SECONDS: Final = (10**9, 4 * 10**9)
"""The years 2001 to 2096. Outside them, the unit that `_epoch_seconds` infers is doubtful."""
_SECONDS_MAX: Final = 10**11
"""This is in the year 5138 as a number of seconds, and in 1973 as a number of milliseconds."""


class Condition:
    """One comparison in a record filter, such as `customer.id = 5`.

    If the field has several values, one matching value is enough, except that `!=` requires all of
    them to differ. An unquoted number in the filter is compared numerically, even with a number
    inside a string. That is needed because headers, decimals and Protobuf's 64-bit integers are
    decoded to strings. A time is compared as an instant, however the field spells it.
    """

    def __init__(
        self, path: Path, comparison: str, operand: str = "", *, is_quoted: bool = False
    ) -> None:
        self._path = path
        self._comparison = comparison
        self._operand = operand
        self._is_quoted = is_quoted
        self._number = None if is_quoted else _number(operand)
        # Avro's timestamps have a space where those of other formats have a T.
        spellings = {operand, *(_AFTER_DAY.sub(each, operand) for each in "T ")}
        self._searches = [TextSearch(each) for each in spellings]
        # However a number is written, it has the same significant digits.
        digits = "" if self._number is None else "".join(map(str, self._number.as_tuple().digits))
        self._clue = operand if self._number is None else digits.strip("0")
        self.has_doubtful_unit = False
        self._has_day = operand[2:3] != ":"
        self._instant = _instant(operand, has_day=self._has_day)
        if self._instant is not None:
            self._number, self._clue = self._instant, ""

    @property
    def ambiguous_path(self) -> Path | None:
        """The compared field, if it is named like an attribute of every record."""
        is_compared = self._comparison not in ("exists", "missing")
        return self._path if is_compared and self._path.text in _ATTRIBUTES else None

    def holds(self, fields: Fields, parses_all: bool) -> bool:
        path, comparison = self._path, self._comparison
        if comparison == "contains" and path.root != "header" and not path.steps:
            return self._is_in(fields.whole(path.root) or "", is_json=True)
        if comparison == "=" and path.root != "header" and path.steps and not parses_all:
            # Parsing is the main cost of a filter, and most records cannot contain the operand.
            decoded = fields.part(path.root)
            if decoded is not None and decoded.is_json and not self._may_be_in(decoded.text):
                return False
        values = fields.at(path)
        if comparison in ("=", "!="):
            return bool(values) and any(map(self._equals, items(values))) == (comparison == "=")
        if comparison in ("exists", "missing"):
            # A null key or value does not exist, unlike a field or a header that is null.
            exists = bool(values) and (bool(path.steps) or values != [None])
            return exists == (comparison == "exists")
        texts = (each for each in items(values) if isinstance(each, str))
        return any(map(self._is_in if comparison == "contains" else self._is_ordered, texts))

    def _may_be_in(self, document: str) -> bool:
        """Return False if a JSON document's text shows that no value in it equals the operand."""
        if self._number is not None:
            document = document.replace(".", "")
        if self._clue in document:
            return True
        # An escape sequence can hide any character.
        return "\\" in document and (
            not self._clue.isalnum() or self._clue in unescaped(document).replace(".", "")
        )

    def _is_in(self, text: str, is_json: bool = False) -> bool:
        return any(each.is_in(text, is_json) for each in self._searches)

    def _quantity(self, value: str) -> Decimal | None:
        """Return a field's value as a number, or as seconds if the operand is a time."""
        number = _number(value)
        if self._instant is None:
            return number
        if number is not None and self._has_day:
            seconds, (first, last) = _epoch_seconds(number), _USUAL_SECONDS
            self.has_doubtful_unit |= seconds != 0 and not first <= seconds <= last
            return seconds
        return _instant(value, has_day=self._has_day)

    def _equals(self, value: Any) -> bool:
        if isinstance(value, str):
            if value == self._operand:
                return True
            return self._number is not None and self._quantity(value) == self._number
        is_constant = value is None or isinstance(value, bool)
        return is_constant and not self._is_quoted and _CONSTANTS[value] == self._operand

    def _is_ordered(self, value: str) -> bool:
        compare = _ORDERINGS[self._comparison]
        if self._number is None:
            return compare(value, self._operand)
        return (number := self._quantity(value)) is not None and compare(number, self._number)


class Filter:
    """A parsed record filter, which consists of comparisons joined by `and` and `or`. The operator
    `and` takes precedence over `or`.

    The constructor raises FilterError for a syntax error.
    """

    def __init__(self, text: str) -> None:
        self._alternatives: list[list[Condition]] = [[]]
        text, position = text.strip(), 0
        for _ in range(_CONDITIONS_MAX):
            condition, position = _read_condition(text, position)
            self._alternatives[-1].append(condition)
            if position == len(text):
                return
            if not (found := _CONNECTIVE.match(text, position)):
                raise FilterError(
                    f"Expected “and” or “or” {position_in(text, position)}. Put quotes around "
                    "text that contains spaces."
                )
            if not found[1]:
                self._alternatives.append([])
            position = found.end()
        raise FilterError(f"A filter can have at most {_CONDITIONS_MAX} conditions.")

    @property
    def has_doubtful_unit(self) -> bool:
        """Whether a time was compared with a number whose size does not reveal its unit."""
        return any(each.has_doubtful_unit for group in self._alternatives for each in group)

    @property
    def ambiguous_paths(self) -> set[Path]:
        return {p for group in self._alternatives for each in group if (p := each.ambiguous_path)}

    def accepts(self, fields: Fields, parses_all: bool) -> bool:
        for conditions in self._alternatives:
            for condition in conditions:
                if not condition.holds(fields, parses_all):
                    break
            else:
                return True
        return False


def _read_condition(text: str, start: int) -> tuple[Condition, int]:
    path, position = read_path(text, start)
    if not (found := _OPERATOR.match(text, position)):
        raise FilterError(
            "Expected =, !=, <, <=, >, >=, contains, exists or missing "
            f"{position_in(text, position)}. A filter looks like customer.id = 5."
        )
    comparison = found[1].lower().replace("==", "=")
    if comparison in ("exists", "missing"):
        return Condition(path, comparison), found.end()
    if not (operand := _OPERAND.match(text, found.end())):
        raise FilterError(f"Expected a value {position_in(text, found.end())}.")
    content = unquote(operand[1]) if operand[1] else operand[0]
    return Condition(path, comparison, content, is_quoted=bool(operand[1])), operand.end()


def _number(text: str) -> Decimal | None:
    return Decimal(text) if _NUMBER.fullmatch(text) else None


def _instant(text: str, *, has_day: bool) -> Decimal | None:
    """Return the seconds since 1970 of a date or a timestamp, or without `has_day` the seconds
    since midnight of a time of day. Return None for other text. The default time zone is UTC.
    """
    if not (found := _TIME.fullmatch(text)) or bool(found["day"]) != has_day:
        return None
    day, clock = found["day"] or "1970-01-01", found["clock"] or "00"
    try:
        at = datetime.fromisoformat(f"{day}T{clock}{found['offset'] or 'Z'}")
    except ValueError:
        return None
    return int(at.timestamp()) + Decimal(f"0.{found['fraction'] or 0}")


def _epoch_seconds(number: Decimal) -> Decimal:
    """Convert a count of seconds, milliseconds, microseconds or nanoseconds since 1970 to seconds.
    The unit is inferred from the size of the number.
    """
    for unit in (1, 10**3, 10**6, 10**9):
        if number.copy_abs() < _SECONDS_MAX * unit:
            return number / unit
    return number
