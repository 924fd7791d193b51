"""Properties files: the grammar of java.util.Properties.

Lines end with LF, CR or CRLF. A line whose first character is `#` or `!` is a comment. The key
ends at the first unescaped `=`, `:` or blank; blanks around that separator belong to neither side,
blanks at the end of a line belong to the value. A backslash at the end of a line joins it with the
next one without that one's leading blanks; elsewhere it starts an escape.
"""

from collections.abc import Iterator
from typing import Final

from minikafka.server.settings.broker import find_setting
from minikafka.server.settings.text_file import TextFileError

_BLANKS: Final = " \t\f"
_SEPARATORS: Final = "=:"
_ESCAPES: Final = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
#: what a text in another encoding than it was taken for is full of
_CONTROLS: Final = frozenset(map(chr, (*range(0x20), *range(0x7F, 0xA0)))) - set(_BLANKS)


class PropertiesError(TextFileError):
    """A text that is no properties file, or an override that is no `key=value`."""


def parse_properties(text: str) -> dict[str, str]:
    """The pairs of a properties file; of a key that occurs again the last value counts.

    PropertiesError: a `\\u` that four hexadecimal digits do not follow, control characters, or a
    known key with characters around it that no key has (quotes, braces, blanks of a web page).
    """
    pairs = {}
    for line in _logical_lines(text):
        strange = _CONTROLS.intersection(line)
        if strange:
            shown = "".join(letter for letter in line if letter not in strange)
            raise PropertiesError(
                f"{shown!r} holds the control character U+{ord(min(strange)):04X}: save the file "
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
        raise PropertiesError(f"{key!r} is no key: write {bare}, without anything around it")


def _logical_lines(text: str) -> Iterator[str]:
    """The lines without comments and empty ones, continued lines joined, escapes kept."""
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
    # Java's characters are UTF-16 units: two escapes may be one character here.
    return "".join(letters).encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _unicode_escape(text: str, position: int) -> str:
    digits = text[position : position + 4]
    if len(digits) < 4 or not set(digits) <= set("0123456789abcdefABCDEF"):
        raise PropertiesError(f"\\u{digits} is no character: \\u wants four hexadecimal digits")
    return chr(int(digits, 16))
