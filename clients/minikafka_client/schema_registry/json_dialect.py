"""The drafts and the regular expressions of JSON Schema, for the serializers and the registry.

`adapted` prepares a schema for the `jsonschema` package. That package recognizes only one spelling
of each draft's URI. It checks `multipleOf` with floats, so 19.99 is not a multiple of 0.01. It also
reads patterns as Python regular expressions, although they follow ECMA 262.
"""

import re
import sys
import unicodedata
from collections import ChainMap
from collections.abc import Callable, Iterator, Mapping
from fractions import Fraction
from functools import cache
from itertools import groupby
from typing import Any, Final

from minikafka_client.extras import requires_extra

with requires_extra("json-schema"):
    import jsonschema

DEFAULT_DRAFT: Final = 7
VALIDATORS: Final[Mapping[int, Any]] = {
    3: jsonschema.Draft3Validator,
    4: jsonschema.Draft4Validator,
    6: jsonschema.Draft6Validator,
    7: jsonschema.Draft7Validator,
    2019: jsonschema.Draft201909Validator,
    2020: jsonschema.Draft202012Validator,
}
_DRAFT: Final = re.compile(r"https?://json-schema\.org/draft(?:-0([3467])|/(2019|2020)-\d\d)/")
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
_CLASS_ESCAPE: Final = re.compile(r"\\[dswp]", re.IGNORECASE)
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
    # Python lacks the tables of these properties, so they get the closest general categories.
    **dict.fromkeys(("Alpha", "Alphabetic"), "L Nl Mn Mc"),
    **dict.fromkeys(("Lower", "Lowercase"), "Ll"),
    **dict.fromkeys(("Upper", "Uppercase"), "Lu"),
}
_ASCII_CLASSES: Final = {
    "ASCII": r"\x00-\x7f",
    "Alnum": "0-9A-Za-z",
    "Blank": r" \t",
    "Cntrl": r"\x00-\x1f\x7f",
    "Digit": "0-9",
    "Graph": "!-~",
    "Print": " -~",
    "Punct": r"!-/:-@\[-`{-~",
    "Space": r" \t-\r",
    "XDigit": "0-9A-Fa-f",
}
"""The POSIX classes, which occur in schemas that were written for Java's validators."""


class UnsupportedPatternError(ValueError):
    """A regular expression is invalid, or cannot be translated to Python's syntax."""


def named_draft(uri: object) -> int | None:
    """Return the draft whose meta-schema has this URI, or None."""
    found = _DRAFT.match(str(uri))
    return int(found[1] or found[2]) if found else None


def draft_of(root: Any, is_valid_in: Callable[[int], bool]) -> int:
    """Return the draft that a document names in `$schema`, or else the one in which it is written.

    That is draft 7, as in Confluent's Java serializer, or draft 4 if the document is valid only in
    that. It is draft 2020-12 for a document with that draft's tuples, such as pydantic writes.
    """
    if isinstance(root, dict) and (named := named_draft(root.get("$schema"))):
        return named
    used = set(_keywords(root))
    newer = [2020] if "prefixItems" in used and "dependencies" not in used else []
    return next(filter(is_valid_in, [*newer, DEFAULT_DRAFT, 4]), DEFAULT_DRAFT)


def definitions_of(root: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the targets of `#/$defs/x`. As in Confluent's registry, they include `definitions`."""
    return ChainMap(*(root[k] for k in ("$defs", "definitions") if isinstance(root.get(k), dict)))


def _keywords(node: Any) -> Iterator[str]:
    pending = [node]
    for each in pending:
        if isinstance(each, list):
            pending += each
        for keyword, value in each.items() if isinstance(each, dict) else ():
            yield keyword
            if keyword in _KEYWORDS_WITH_NAMES and isinstance(value, dict):
                pending += value.values()
            elif keyword not in _DATA_KEYWORDS:
                pending.append(value)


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
        case "$schema", str() if draft := named_draft(value):
            return VALIDATORS[draft].META_SCHEMA["$schema"]
        case "multipleOf", float():
            return _DecimalStep(repr(value))
        case "pattern", str():
            return python_pattern(value)
        case _, dict() if keyword in _KEYWORDS_WITH_NAMES:
            name_of = python_pattern if keyword == "patternProperties" else str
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


def python_pattern(original: str) -> str:
    """Translate a regular expression to Python's syntax. Raise ValueError if that fails."""
    parts, is_in_class = [], False
    tokens = _TOKEN.findall(original)
    for at, token in enumerate(tokens):
        # Python would take the hyphen in `[\w-.]` for a range.
        is_hyphen = token == "-" and any(map(_CLASS_ESCAPE.match, tokens[at - 1 : at + 2]))
        parts.append(r"\-" if is_hyphen else _translated(token, is_in_class=is_in_class))
        is_in_class = token not in ("]", "[]", "[^]") if is_in_class else token == "["
    pattern = _Translated("".join(parts))
    pattern.original = original
    try:
        re.compile(pattern)
    except (re.error, OverflowError) as error:
        raise UnsupportedPatternError(
            f"the pattern {original!r} is not supported: {error}"
        ) from None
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
    """Return the code point ranges of a Unicode category or POSIX class, in character class syntax.

    Return an empty string for any other Unicode property.
    """
    name = name.removeprefix("Is")
    if members := _ASCII_CLASSES.get(name):
        others = [rf"\x{n:02x}" for n in range(128) if not re.match(f"[{members}]", chr(n))]
        return "".join(others) + r"\x80-\U0010ffff" if is_negated else members
    prefixes = tuple(_CATEGORY_NAMES.get(name, name).split())
    runs = [run for run in _category_runs() if run[0].startswith(prefixes) != is_negated]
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
