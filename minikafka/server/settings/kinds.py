"""The value types of Kafka's ConfigDef, which are parsed and formatted the same way as in Java.

`parse` converts a string from a file or a request, and raises ValueError with the reason if it is
invalid. `text` formats a value for DescribeConfigs. Each type's number is its `config_type` in
DescribeConfigs version 3 and later (KIP-569).
"""

from collections.abc import Callable
from typing import Final

#: The `config_type` of a list in DescribeConfigs.
LIST_TYPE: Final = 7

INT_MIN, INT_MAX = -(2**31), 2**31 - 1
SHORT_MIN, SHORT_MAX = -(2**15), 2**15 - 1
LONG_MIN, LONG_MAX = -(2**63), 2**63 - 1


class Kind[T]:
    """The value type of a setting, such as int or list. It holds the type's name, its number in
    DescribeConfigs, and the functions that parse and format values.
    """

    __slots__ = ("config_type", "name", "parse", "text")

    def __init__(
        self, name: str, config_type: int, parse: Callable[[str], T], text: Callable[[T], str]
    ) -> None:
        self.name = name
        self.config_type = config_type
        self.parse = parse
        self.text = text

    def __repr__(self) -> str:
        return f"Kind({self.name})"


def parse_boolean(text: str) -> bool:
    """Parse "true" or "false" in any letter case, ignoring surrounding whitespace. Raises
    ValueError for any other text.
    """
    word = text.strip().lower()
    if word == "true":
        return True
    if word == "false":
        return False
    raise ValueError("Expected value to be either true or false")


def _integer_parser(type_name: str, lowest: int, highest: int) -> Callable[[str], int]:
    reason = f"Not a number of type {type_name}"

    def parse(text: str) -> int:
        word = text.strip()
        # int() accepts forms such as "1_000" that Java rejects, so check for plain digits first.
        digits = word[1:] if word[:1] in ("+", "-") else word
        if not (digits.isascii() and digits.isdecimal() and len(digits) <= 400):
            raise ValueError(reason)
        value = int(word)
        if not lowest <= value <= highest:
            raise ValueError(reason)
        return value

    return parse


def parse_double(text: str) -> float:
    """Parse a number like Java's `Double.parseDouble`, which accepts `0.25f` but not `nan` or
    `1_0`.
    """
    word = text.strip()
    if word.lstrip("+-") in ("NaN", "Infinity"):
        return float(word)
    bare = word[:-1] if word[-1:] in ("d", "D", "f", "F") else word
    try:
        if not set(bare) <= set("0123456789+-.eE"):
            raise ValueError(bare)
        return float(bare)
    except ValueError:
        raise ValueError("Not a number of type DOUBLE") from None


def double_text(value: float) -> str:
    """Format a float as Java does, for example `0.5`, `1.0E-4`, `1.7976931348623157E308` or `NaN`.

    Values from 10^-3 up to 10^7 use plain notation, and all others use scientific notation.
    """
    if value != value:
        return "NaN"
    if value in (float("inf"), float("-inf")):
        return "Infinity" if value > 0 else "-Infinity"
    if value == 0 or 1e-3 <= abs(value) < 1e7:
        plain = repr(value)
        return plain if "e" not in plain else f"{value:.1f}"
    mantissa, _, exponent = f"{value!r}".partition("e")
    if not exponent:  # repr switches to scientific notation later than Java does.
        mantissa, exponent = _to_scientific(mantissa)
    if "." not in mantissa:
        mantissa += ".0"
    return f"{mantissa}E{int(exponent)}"


def _to_scientific(plain: str) -> tuple[str, str]:
    sign = "-" if plain.startswith("-") else ""
    whole, _, fraction = plain.lstrip("-").partition(".")
    digits = (whole + fraction).lstrip("0")
    leading_zeros = len(whole + fraction) - len(digits)
    exponent = len(whole) - 1 - leading_zeros
    digits = digits.rstrip("0") or "0"
    return f"{sign}{digits[0]}.{digits[1:] or '0'}", str(exponent)


def parse_list(text: str) -> tuple[str, ...]:
    """Split a comma-separated list, trim the elements and remove duplicates.

    An empty string gives an empty list.
    """
    word = text.strip()
    return tuple(dict.fromkeys(part.strip() for part in word.split(","))) if word else ()


def has_duplicates(text: str) -> bool:
    """Return whether a comma-separated list contains an element twice."""
    return 0 < len(parse_list(text)) <= text.count(",")


def parse_map(text: str) -> list[tuple[str, str]]:
    """Split a comma-separated list of `key:value` into trimmed pairs, and skip empty elements.

    A key may contain colons. An element without a colon has an empty key.
    """
    parts = (word.rpartition(":") for word in text.split(",") if word.strip())
    return [(key.strip(), value.strip()) for key, _, value in parts]


def java_list(values: tuple[str, ...]) -> str:
    """Format a list as Java prints it in error messages, for example `[a, b]`."""
    return "[" + ", ".join(values) + "]"


def _strip(text: str) -> str:
    return text.strip()


def parse_class(text: str) -> str:
    """Parse a setting's value that names a Java class. Raises ValueError unless the name starts
    with `org.apache.kafka.common.security.`, because minikafka cannot load other classes.
    """
    name = text.strip()
    if not name.startswith("org.apache.kafka.common.security."):
        raise ValueError(f"Class {name} could not be found. minikafka cannot load Java classes")
    return name


def _boolean_text(value: bool) -> str:
    return "true" if value else "false"


BOOLEAN: Final = Kind[bool]("boolean", 1, parse_boolean, _boolean_text)
STRING: Final = Kind[str]("string", 2, _strip, str)
INT: Final = Kind[int]("int", 3, _integer_parser("INT", INT_MIN, INT_MAX), str)
SHORT: Final = Kind[int]("short", 4, _integer_parser("SHORT", SHORT_MIN, SHORT_MAX), str)
LONG: Final = Kind[int]("long", 5, _integer_parser("LONG", LONG_MIN, LONG_MAX), str)
DOUBLE: Final = Kind[float]("double", 6, parse_double, double_text)
LIST: Final = Kind[tuple[str, ...]]("list", 7, parse_list, ",".join)
CLASS: Final = Kind[str]("class", 8, parse_class, str)
#: A class name that, with a listener prefix, is checked only if the node has that listener.
PLUGIN: Final = Kind[str]("class", 8, _strip, str)
PASSWORD: Final = Kind[str]("password", 9, _strip, str)

#: The `config_type` of an unknown key.
UNKNOWN_TYPE: Final = 0
