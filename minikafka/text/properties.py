"""Parses properties files with the grammar of java.util.Properties.

Lines end with LF, CR or CRLF. A line that starts with `#` or `!` is a comment. The key ends at the
first unescaped `=`, `:` or whitespace. Whitespace around the separator is dropped, but trailing
whitespace is part of the value. A backslash at the end of a line continues the line, without the
next line's leading whitespace. Anywhere else, a backslash starts an escape sequence.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from minikafka.text.text_file import TextFileError

_BLANKS: Final = " \t\f"
_SEPARATORS: Final = "=:"
_ESCAPES: Final = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
#: Control characters, which usually indicate that a file was decoded with the wrong encoding.
_CONTROLS: Final = frozenset(map(chr, (*range(0x20), *range(0x7F, 0xA0)))) - set(_BLANKS)
# These patterns are compiled on first use, because a correct file rarely needs them.
QUOTED: Final = r"""(?s)(["'])((?:(?!\1).)*)\1"""
_SETTING_NAME: Final = r"[a-z]+(?:\.[a-z]+)+"
_PLAUSIBLE_KEY: Final = r"[a-z_-]+|(?a:[\w-]+(?:\.[\w-]+)+)|KAFKA_[A-Z_]+"
_SECRET_KEY: Final = r"\.(?:password|passphrase|secret|key|key\.pem|jaas\.config|user\.info)\b"


class PropertiesError(TextFileError):
    """A properties file is malformed, or an override does not have the form `key=value`."""


def parse_properties(
    text: str, is_known: Callable[[str], bool] = lambda _: False
) -> dict[str, str]:
    """Parse the text of a properties file into a dict. If a key is repeated, its last value is
    used.

    Raises PropertiesError for an incomplete Unicode escape, for control characters, for a known key
    with stray characters such as quotes, braces or non-breaking spaces, and for a value that
    accidentally includes another line that sets a secret. The message gives a line number, but
    never quotes the line. `is_known` returns whether a key is the name of a setting.
    """
    pairs = {}
    for number, line in _logical_lines(text):
        try:
            key, value = _parse_line(line, is_known)
        except PropertiesError as error:
            named = re.match(_SETTING_NAME, line)
            name = f" ({named[0]})" if named and is_known(named[0]) else ""
            raise PropertiesError(f"line {number}{name} {error}") from None
        pairs[key] = value
    return pairs


def without_quotes(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the settings of a properties file without the quotes around their values.

    Quotes around a password may be part of the password, because Java does not remove them. They
    are therefore removed only if the file also quotes some value that is not a password.
    """
    values = {key: value.strip() for key, value in settings.items()}
    inner = {
        key: found[2] for key, value in values.items() if (found := re.fullmatch(QUOTED, value))
    }
    return values if all(key.endswith(".password") for key in inner) else values | inner


def join_continued_lines(value: str) -> str:
    """Join each line of a value that ends with a backslash to the next, as a properties file would.

    Kafka's container images copy environment variables into such a file. Other escape sequences are
    not decoded, so that a password can contain a backslash.
    """
    if "\\" not in value:
        return value
    return re.sub(rf"(?<!\\)((?:\\\\)*)\\(?:\r\n?|\n)[{_BLANKS}]*", r"\1", value)


def format_properties(pairs: Mapping[str, str]) -> str:
    """Return the text of a properties file. It is ASCII, because Kafka's tools read Latin-1."""
    return "".join(
        f"{_escape(key, ' =:#!')}={_escape(value, '')}\n" for key, value in pairs.items()
    )


def _escape(text: str, special: str) -> str:
    data = text.replace("\\", "\\\\").encode("utf-16-be", "surrogatepass")
    units = (int.from_bytes(data[at : at + 2]) for at in range(0, len(data), 2))
    escaped = "".join(
        chr(unit) if 32 <= unit < 127 and chr(unit) not in special else f"\\u{unit:04x}"
        for unit in units
    )
    return f"\\{escaped}" if escaped.startswith(" ") else escaped


def printable_keys(pairs: Mapping[str, str]) -> dict[str, str]:
    """Map each key of a properties file to a text that is safe to show in messages.

    If a secret contains an accidental line break, the rest of the secret is parsed as a key. A key
    that does not look like a setting is therefore hidden, and described by its position.
    """
    shown, position = {}, "at the start"
    for key, value in pairs.items():
        has_value = bool(value.strip(" \t="))
        pattern = _PLAUSIBLE_KEY if has_value else _SETTING_NAME
        lacks_separator = not has_value and re.search(r"\.(?:password|secret).", key)
        if re.fullmatch(pattern, key) and not lacks_separator:
            shown[key], position = key, f"after {key}"
        else:
            shown[key] = f"[hidden, {position}]"
    return shown


def printable_argument(word: str) -> str:
    """Quote a malformed `key=value` argument for a message, unless it may contain a secret."""
    return repr(word) if re.fullmatch(r"[a-z.]*", word) else "[hidden]"


def printable_stray(word: str, arguments: Iterable[str]) -> str:
    """Return an unexpected word of a command line, unless it may belong to a secret setting.

    The shell makes such words of `ssl.key.password secret`, and of an unquoted value with spaces.
    """
    has_secret = any(re.search(_SECRET_KEY + "(?:[=:]|$)", each) for each in arguments)
    return "[hidden]" if has_secret and not re.fullmatch(r"--[a-z.-]+", word) else word


def _parse_line(line: str, is_known: Callable[[str], bool]) -> tuple[str, str]:
    if controls := _CONTROLS.intersection(line):
        raise PropertiesError(
            f"contains the control character U+{ord(min(controls)):04X}: save the file as UTF-8"
        )
    key, value = _split(line)
    _require_bare(key, is_known)
    # Messages quote the values of ordinary settings, such as a path that cannot be opened.
    if (
        "=" in value
        and re.search(_SECRET_KEY + r"\s*=", value)
        and not re.search(_SECRET_KEY + "$", key)
    ):
        raise PropertiesError(
            "contains another setting in its value: put each setting on its own line, and write a "
            "backslash at the end of a value as two backslashes"
        )
    return key, value


def _require_bare(key: str, is_known: Callable[[str], bool]) -> None:
    if key.isascii() and key.replace(".", "").isalnum():
        return
    bare = "".join(c for c in key if c.isascii() and (c.isalnum() or c in "._-"))
    if bare != key and is_known(bare):
        stray = next(letter for letter in key if letter not in bare)
        raise PropertiesError(
            f"has the character U+{ord(stray):04X} in its key: write {bare} without any other "
            "characters"
        )


def _logical_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield the lines of a properties file with their numbers, skipping comments and blank lines. A
    line that ends with a backslash is joined with the next line. Other escape sequences are not
    decoded.
    """
    joined, first = "", 0
    continuing = False
    for number, natural in enumerate(text.replace("\r\n", "\n").replace("\r", "\n").split("\n"), 1):
        line = natural.lstrip(_BLANKS)
        if not continuing:
            first = number
            if not line or line[0] in "#!":
                continue
        backslashes = len(line) - len(line.rstrip("\\"))
        continuing = backslashes % 2 == 1
        joined += line[:-1] if continuing else line
        if joined and not continuing:
            yield first, joined
            joined = ""
    if joined:
        yield first, joined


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
            "has an invalid escape: \\u must be followed by four hexadecimal digits, and a "
            "literal backslash must be doubled"
        )
    return chr(int(digits, 16))
