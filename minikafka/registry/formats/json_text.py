"""Parses JSON with a limit on its nesting depth, and prints compact JSON in the same way as Java's
Jackson library.
"""

import json
import math
import re
from collections.abc import Callable
from typing import Any, Final, NoReturn

from minikafka.registry.formats.limits import MAX_DEPTH
from minikafka.registry.formats.schema import InvalidSchemaError, SchemaTooLargeError

_MAX_NUMBER_LENGTH: Final = 300
# The closing delimiters are optional, so that unterminated text is scanned only once.
_TOKEN: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"?|//[^\n]*|/\*.*?(?:\*/|\Z)|[\[\]{}]', re.DOTALL)
_ESCAPED: Final = re.compile(r'["\\\x00-\x1f\ud800-\udfff]')
_SHORT_ESCAPES: Final = {
    '"': '"',
    "\\": "\\",
    "\b": "b",
    "\f": "f",
    "\n": "n",
    "\r": "r",
    "\t": "t",
}


class Real(float):
    """A JSON number that has a fraction or an exponent.

    `literal` holds the number's original text, because converting it to a float can lose digits.
    """

    literal: str


def load(text: str, *, allow_comments: bool = False) -> Any:
    """Parse JSON. Raises `InvalidSchemaError` if it is malformed or nested too deeply."""
    depth = 0

    def scan(match: re.Match[str]) -> str:
        nonlocal depth
        token = match[0]
        depth += (token in "[{") - (token in "]}")
        if depth > MAX_DEPTH:
            raise SchemaTooLargeError(f"The schema is nested more than {MAX_DEPTH} levels deep.")
        return " " if allow_comments and token[0] == "/" else token

    try:
        return json.loads(
            _TOKEN.sub(scan, text), parse_int=_integer, parse_float=_real, parse_constant=_refuse
        )
    except json.JSONDecodeError as error:
        raise InvalidSchemaError(f"The schema is not valid JSON: {error}.") from None


def dump(value: Any, *, sort_keys: bool = False, real: Callable[[Real], str] | None = None) -> str:
    """Serialize a value that `load` returned as compact JSON.

    Numbers with a fraction or an exponent keep their original text, unless the function `real` is
    given to format them.
    """

    def printed(value: Any) -> str:
        if isinstance(value, str):
            return f'"{_ESCAPED.sub(_escape, value)}"'
        if isinstance(value, dict):
            keys = sorted(value) if sort_keys else value
            return "{" + ",".join([f"{printed(key)}:{printed(value[key])}" for key in keys]) + "}"
        if isinstance(value, list):
            return "[" + ",".join([printed(item) for item in value]) + "]"
        if isinstance(value, Real):
            return real(value) if real else value.literal
        return json.dumps(value)

    return printed(value)


def _escape(match: re.Match[str]) -> str:
    return "\\" + _SHORT_ESCAPES.get(match[0], f"u{ord(match[0]):04X}")


def _integer(literal: str) -> int:
    if len(literal) > _MAX_NUMBER_LENGTH:
        _refuse(literal)
    return int(literal)


def _real(literal: str) -> Real:
    number = Real(literal)
    if len(literal) > _MAX_NUMBER_LENGTH or math.isinf(number):
        _refuse(literal)
    number.literal = literal
    return number


def _refuse(literal: str) -> NoReturn:
    raise InvalidSchemaError(f"The number {literal[:40]} is out of range.")
