"""Text files that people have written: their bytes as text, whatever editor or shell saved them.

A byte-order mark tells the encoding and is no part of the text. Without one, NULs between the
letters of the beginning tell UTF-16 and UTF-32 (`>` of Windows PowerShell, "Unicode" of Notepad).
Everything else is UTF-8, or else Latin-1, which is what Java takes every properties file for.
"""

from typing import Final

#: longest first: the mark of UTF-32 begins with that of UTF-16
_MARKS: Final = (
    (b"\xff\xfe\x00\x00", "utf-32-le"),
    (b"\x00\x00\xfe\xff", "utf-32-be"),
    (b"\xef\xbb\xbf", "utf-8"),
    (b"\xff\xfe", "utf-16-le"),
    (b"\xfe\xff", "utf-16-be"),
)
#: which of the first four bytes are NUL where a text begins with two ASCII letters
_NULS: Final[dict[tuple[bool, ...], str]] = {
    (False, True, True, True): "utf-32-le",
    (True, True, True, False): "utf-32-be",
    (False, True, False, True): "utf-16-le",
    (True, False, True, False): "utf-16-be",
}


class TextFileError(ValueError):
    """Bytes that are no text."""


def decode_text(content: bytes) -> str:
    """The text of a file, without a byte-order mark. TextFileError when it is none."""
    mark, encoding = next(
        (found for found in _MARKS if content.startswith(found[0])), (b"", _without_mark(content))
    )
    try:
        text = content[len(mark) :].decode(encoding)
    except UnicodeDecodeError as error:
        if encoding != "utf-8" or mark:
            raise TextFileError(
                f"begins as {encoding.upper()} and is damaged at byte {len(mark) + error.start}: "
                "save it as UTF-8"
            ) from None
        text = content.decode("latin-1")
    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise TextFileError(f"is no text, line {line} holds a NUL: save it as UTF-8")
    # Editors of DOS end a text with Ctrl-Z.
    return text.removesuffix("\x1a")


def _without_mark(content: bytes) -> str:
    return _NULS.get(tuple(byte == 0 for byte in content[:4]), "utf-8")
