"""Parses properties files with the grammar of java.util.Properties.

Lines end with LF, CR or CRLF. A line that starts with `#` or `!` is a comment. The key ends at the
first unescaped `=`, `:` or whitespace. Whitespace around the separator is dropped, but trailing
whitespace is part of the value. A backslash at the end of a line continues the line, without the
next line's leading whitespace. Anywhere else, a backslash starts an escape sequence.
"""

from collections.abc import Iterator
from typing import Final

from minikafka.server.settings.broker import find_setting
from minikafka.server.settings.text_file import TextFileError

_BLANKS: Final = " \t\f"
_SEPARATORS: Final = "=:"
_ESCAPES: Final = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
#: Control characters, which usually indicate that a file was decoded with the wrong encoding.
_CONTROLS: Final = frozenset(map(chr, (*range(0x20), *range(0x7F, 0xA0)))) - set(_BLANKS)


class PropertiesError(TextFileError):
    """A properties file is malformed, or an override does not have the form `key=value`."""


def parse_properties(text: str) -> dict[str, str]:
    """Parse the text of a properties file into a dict. If a key is repeated, its last value is
    used.

    Raises PropertiesError for an incomplete Unicode escape, for control characters, and for a known
    key with stray characters such as quotes, braces or non-breaking spaces.
    """
    pairs = {}
    for line in _logical_lines(text):
        controls = _CONTROLS.intersection(line)
        if controls:
            shown = "".join(letter for letter in line if letter not in controls)
            raise PropertiesError(
                f"{shown!r} contains the control character U+{ord(min(controls)):04X}: save the "
                "file "
                "as UTF-8"
            )
        key, value = _split(line)
        _require_bare(key)
        pairs[key] = value
    return pairs


def _require_bare(key: str) -> None:
    if key.isascii() and key.replace(".", "").isalnum():
        return
    bare = "".join(c for c in key if c.isascii() and (c.isalnum() or c in "._-"))
    if bare != key and find_setting(bare) is not None:
        raise PropertiesError(
            f"{key!r} is not a valid key: write {bare} without any other characters"
        )


def _logical_lines(text: str) -> Iterator[str]:
    """Yield the lines of a properties file, skipping comments and blank lines. A line that ends
    with a backslash is joined with the next line. Other escape sequences are not decoded.
    """
    joined = ""
    continuing = False
    for natural in text.replace("\r\n", "\n").replace("\r", "\n").split("\n"):
        line = natural.lstrip(_BLANKS)
        if not continuing and (not line or line[0] in "#!"):
            continue
        backslashes = len(line) - len(line.rstrip("\\"))
        continuing = backslashes % 2 == 1
        joined += line[:-1] if continuing else line
        if joined and not continuing:
            yield joined
            joined = ""
    if joined:
        yield joined


def _split(line: str) -> tuple[str, str]:
    end = _key_end(line)
    rest = line[end:].lstrip(_BLANKS)
    if rest and rest[0] in _SEPARATORS:
        rest = rest[1:].lstrip(_BLANKS)
    return _unescape(line[:end]), _unescape(rest)


def _key_end(line: str) -> int:
    escaped = False
    for position, letter in enumerate(line):
        if escaped:
            escaped = False
        elif letter == "\\":
            escaped = True
        elif letter in _SEPARATORS or letter in _BLANKS:
            return position
    return len(line)


def _unescape(text: str) -> str:
    if "\\" not in text:
        return text
    letters: list[str] = []
    position = 0
    while position < len(text):
        letter = text[position]
        position += 1
        if letter != "\\":
            letters.append(letter)
        elif position < len(text):
            letter = text[position]
            position += 1
            if letter == "u":
                letters.append(_unicode_escape(text, position))
                position += 4
            else:
                letters.append(_ESCAPES.get(letter, letter))
    # Java strings are UTF-16, so two escapes can form a surrogate pair for one character.
    return "".join(letters).encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _unicode_escape(text: str, position: int) -> str:
    digits = text[position : position + 4]
    if len(digits) < 4 or not set(digits) <= set("0123456789abcdefABCDEF"):
        raise PropertiesError(
            f"\\u{digits} is not a valid escape: \\u must be followed by four hexadecimal digits"
        )
    return chr(int(digits, 16))
