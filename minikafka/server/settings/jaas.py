"""Parses JAAS configurations, either a file with sections or a single `sasl.jaas.config` entry.

    KafkaServer {
        org.apache.kafka.common.security.plain.PlainLoginModule required  // a comment
            username="admin" password='secret' user_admin=secret;
    };

Error messages give a line number but never quote the line, because any word may be a password.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

_CONTROL_FLAGS: Final = ("required", "requisite", "sufficient", "optional")
# As in Java's StreamTokenizer, an unterminated string ends at the end of its line.
_TOKEN: Final = re.compile(
    r"""(?P<blank>\s+|//[^\r\n]*|/\*.*?(?:\*/|\Z))
      | "(?P<double>(?:[^"\\\r\n]|\\.)*)"?
      | '(?P<single>(?:[^'\\\r\n]|\\.)*)'?
      | (?P<word>[^\s"'/;={}]+)
      | (?P<mark>.)""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\([0-3][0-7]{2}|[0-7]{1,2}|.)", re.DOTALL)
_ESCAPED: Final = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_PROPERTY: Final = re.compile(r"\$\{([^{}]*)\}")


class JaasError(ValueError):
    """Raised when a JAAS configuration has a syntax error."""


class JaasEntry(NamedTuple):
    """The class name of a JAAS login module, and its options."""

    module: str
    options: Mapping[str, str]

    def __repr__(self) -> str:
        return f"JaasEntry({self.module!r}, ...)"


def read_entry(text: str) -> JaasEntry:
    """Parse the value of `sasl.jaas.config`. Raises `JaasError` if it is invalid."""
    reader = _Reader(text, None)
    entry = reader.entry()
    if not reader.is_at_end:
        raise JaasError("expected exactly one login module, but found more text after the first")
    return entry


def read_sections(text: str, system_properties: Mapping[str, str]) -> dict[str, list[JaasEntry]]:
    """Parse a JAAS file into its sections, replacing `${name}` with system properties.

    Raises `JaasError` if the file is invalid.
    """
    reader = _Reader(text, system_properties)
    sections: dict[str, list[JaasEntry]] = {}
    while not reader.is_at_end:
        name = reader.text("the name of a section")
        if name in sections:
            raise reader.error("a unique section name")
        reader.expect("{")
        sections[name] = []
        while not reader.skip("}"):
            sections[name].append(reader.entry())
        reader.expect(";")
    return sections


def plain_passwords(options: Mapping[str, str]) -> dict[str, str]:
    """Return the password of each user that the options of PLAIN's login module list."""
    return {k.removeprefix("user_"): v for k, v in options.items() if k.startswith("user_")}


class _Token(NamedTuple):
    text: str
    is_mark: bool
    position: int


class _Reader:
    """A parser that consumes the tokens of a JAAS configuration one at a time."""

    def __init__(self, text: str, system_properties: Mapping[str, str] | None) -> None:
        self._text = text
        self._system_properties = system_properties
        self._tokens = _tokens(text)
        self._next = next(self._tokens, None)

    @property
    def is_at_end(self) -> bool:
        return self._next is None

    def entry(self) -> JaasEntry:
        module = self.text("a login module")
        flags = f"a control flag ({', '.join(_CONTROL_FLAGS)})"
        if self.text(flags).lower() not in _CONTROL_FLAGS:
            raise self.error(flags)
        options = {}
        while not self.skip(";"):
            name = self.text("an option, or the ';' that ends an entry")
            self.expect("=")
            options[name] = self._expanded(self.text("a value (in quotation marks)"))
        return JaasEntry(module, options)

    def text(self, expected: str) -> str:
        token = self._next
        if token is None or token.is_mark:
            raise self.error(expected)
        self._next = next(self._tokens, None)
        return token.text

    def skip(self, mark: str) -> bool:
        if self._next is None or not self._next.is_mark or self._next.text != mark:
            return False
        self._next = next(self._tokens, None)
        return True

    def expect(self, mark: str) -> None:
        if not self.skip(mark):
            raise self.error(repr(mark))

    def error(self, expected: str) -> JaasError:
        if self._next is None:
            return JaasError(f"expected {expected} at the end of the text")
        line = self._text.count("\n", 0, self._next.position) + 1
        return JaasError(f"expected {expected} near line {line}")

    def _expanded(self, value: str) -> str:
        properties = self._system_properties
        if properties is None:
            return value
        try:
            return _PROPERTY.sub(lambda found: properties[found[1]], value)
        except KeyError:
            raise self.error("a -D option in KAFKA_OPTS for each ${…}") from None


def _tokens(text: str) -> Iterator[_Token]:
    for found in _TOKEN.finditer(text):
        kind = found.lastgroup
        if kind in ("double", "single"):
            yield _Token(_ESCAPE.sub(_unescaped, found[kind]), False, found.start())
        elif kind != "blank":
            yield _Token(found[0], kind == "mark", found.start())


def _unescaped(escape: re.Match[str]) -> str:
    text = escape[1]
    return chr(int(text, 8)) if text[0] in "01234567" else _ESCAPED.get(text, text)
