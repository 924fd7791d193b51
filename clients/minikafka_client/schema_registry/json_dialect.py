"""Adapts a JSON Schema document so that the `jsonschema` package accepts all valid data.

That package recognizes only one spelling of each draft's URI. It checks `multipleOf` with floats,
so 19.99 is not a multiple of 0.01. It also reads patterns as Python regular expressions, although
they follow ECMA 262.
"""

import re
import sys
import unicodedata
from fractions import Fraction
from functools import cache
from itertools import groupby
from typing import Any, Final

_DRAFT: Final = re.compile(r"https?://json-schema\.org/(draft-0[3467]|draft/20\d\d-\d\d)/schema#?")
_DATA_KEYWORDS: Final = ("const", "enum", "default", "examples")
_KEYWORDS_WITH_NAMES: Final = (
    "properties",
    "patternProperties",
    "definitions",
    "$defs",
    "dependencies",
    "dependentSchemas",
)
_TOKEN: Final = re.compile(
    r"\\[pPu]\{[^}]*\}|\\k<\w+>|\\c[A-Za-z]|\\.|\(\?<(?![=!])|\[\^?\]|.", re.DOTALL
)
_CATEGORY_NAMES: Final = {
    "Letter": "L",
    "Lowercase_Letter": "Ll",
    "Uppercase_Letter": "Lu",
    "Mark": "M",
    "Number": "N",
    "Decimal_Number": "Nd",
    "digit": "Nd",
    "Punctuation": "P",
    "Symbol": "S",
    "Separator": "Z",
}


def adapted(node: Any) -> Any:
    """Return a copy of a JSON Schema with its `$schema` URIs, `multipleOf` values and regular
    expressions converted for the `jsonschema` package.

    Raise ValueError if a regular expression cannot be translated to Python's syntax.
    """
    if isinstance(node, list):
        return [adapted(each) for each in node]
    if not isinstance(node, dict):
        return node
    return {keyword: _adapted_keyword(keyword, value) for keyword, value in node.items()}


def _adapted_keyword(keyword: str, value: Any) -> Any:
    match keyword, value:
        case "$schema", str() if found := _DRAFT.fullmatch(value):
            scheme = "https" if "/" in found[1] else "http"
            return f"{scheme}://json-schema.org/{found[1]}/schema"
        case "multipleOf", float():
            return _DecimalStep(repr(value))
        case "pattern", str():
            return _pattern(value)
        case _, dict() if keyword in _KEYWORDS_WITH_NAMES:
            name_of = _pattern if keyword == "patternProperties" else str
            return {name_of(name): adapted(each) for name, each in value.items()}
    return value if keyword in _DATA_KEYWORDS else adapted(value)


class _DecimalStep(Fraction):
    """A `multipleOf` value that divides numbers exactly, as they are written in decimal.

    `jsonschema` applies `%` to any divisor that is not a float, which calls `__rmod__`.
    """

    def __rmod__(self, number: Any) -> Any:
        return Fraction(repr(number)) % Fraction(self)

    def __str__(self) -> str:
        return repr(float(self))


class _Translated(str):
    """A JSON Schema regular expression that has been translated to Python's syntax. Its `repr`
    shows the original, for use in error messages.
    """

    __slots__ = ("original",)
    original: str

    def __repr__(self) -> str:
        return repr(self.original)


def _pattern(original: str) -> str:
    parts, is_in_class = [], False
    for token in _TOKEN.findall(original):
        parts.append(_translated(token, is_in_class=is_in_class))
        is_in_class = token not in ("]", "[]", "[^]") if is_in_class else token == "["
    pattern = _Translated("".join(parts))
    pattern.original = original
    try:
        re.compile(pattern)
    except (re.error, OverflowError) as error:
        raise ValueError(f"pattern {original!r}: {error}; see validate=False") from None
    return pattern


def _translated(token: str, *, is_in_class: bool) -> str:
    if token.startswith((r"\p{", r"\P{")):
        ranges = _category(token[3:-1].rpartition("=")[2], is_negated=token[1] == "P")
        if not ranges:
            return token
        return ranges if is_in_class else f"[{ranges}]"
    if token.startswith(r"\u{"):
        return re.escape(chr(int(token[3:-1], 16)))
    if token.startswith(r"\c"):
        return re.escape(chr(ord(token[-1]) % 32))
    if is_in_class:
        # Python reserves these characters for set operations and warns about them.
        return f"\\{token}" if token[0] in "[&|~" else token
    if token.startswith(r"\k<"):
        return f"(?P={token[3:-1]})"
    return {"(?<": "(?P<", "[^]": r"[\s\S]", "[]": "(?!)", r"\z": r"\Z"}.get(token, token)


@cache
def _category(name: str, *, is_negated: bool) -> str:
    """Return the code point ranges of a Unicode general category, in character class syntax.

    Return an empty string for any other Unicode property.
    """
    prefix = _CATEGORY_NAMES.get(name, name)
    runs = [run for run in _category_runs() if run[0].startswith(prefix) != is_negated]
    if len(runs) == len(_category_runs()):
        return ""
    return "".join(rf"\U{first:08x}-\U{last:08x}" for _, first, last in runs)


@cache
def _category_runs() -> list[tuple[str, int, int]]:
    """Return (category, first code point, last code point) for each range of consecutive Unicode
    code points that have the same general category.
    """
    runs, first = [], 0
    categories = map(unicodedata.category, map(chr, range(sys.maxunicode + 1)))
    for category, members in groupby(categories):
        size = len(list(members))
        runs.append((category, first, first + size - 1))
        first += size
    return runs
