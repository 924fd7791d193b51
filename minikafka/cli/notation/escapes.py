"""Decodes backslash escapes in the delimiters and format strings that users give."""

from string import hexdigits
from typing import Final

from minikafka.cli.exits import UsageError

_LETTERS: Final = {"n": b"\n", "r": b"\r", "t": b"\t", "0": b"\0", "\\": b"\\"}


def unescape(text: str) -> bytes:
    r"""Encode text as UTF-8, replacing the escapes `\n \r \t \0 \\ \xHH` with their bytes.

    Raises UsageError for any other escape.
    """
    out = bytearray()
    rest = iter(text)
    for letter in rest:
        if letter != "\\":
            out += letter.encode("utf-8", "surrogateescape")
            continue
        escape = next(rest, "")
        if escape == "x":
            digits = next(rest, "") + next(rest, "")
            if len(digits) < 2 or not set(digits) <= set(hexdigits):
                raise UsageError(f"invalid escape \\x{digits}: expected two hexadecimal digits")
            out.append(int(digits, 16))
        elif escape in _LETTERS:
            out += _LETTERS[escape]
        else:
            raise UsageError(f"unknown escape \\{escape}")
    return bytes(out)
