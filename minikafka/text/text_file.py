"""Detects the encoding of a text file and decodes it, whichever editor or shell saved the file.

A byte order mark determines the encoding and is removed. Without one, NUL bytes among the first
characters indicate UTF-16 or UTF-32, as written by `>` in Windows PowerShell or by Notepad's
"Unicode" option. Any other file is decoded as UTF-8. If that fails, it is decoded as Latin-1, which
Java uses for all properties files.
"""

from typing import Final

#: The longest marks come first, because the UTF-32 mark starts with the UTF-16 mark.
_MARKS: Final = (
    (b"\xff\xfe\x00\x00", "utf-32-le"),
    (b"\x00\x00\xfe\xff", "utf-32-be"),
    (b"\xef\xbb\xbf", "utf-8"),
    (b"\xff\xfe", "utf-16-le"),
    (b"\xfe\xff", "utf-16-be"),
)
#: Maps the pattern of NULs in the first four bytes to an encoding, for text that starts with ASCII.
_NULS: Final[dict[tuple[bool, ...], str]] = {
    (False, True, True, True): "utf-32-le",
    (True, True, True, False): "utf-32-be",
    (False, True, False, True): "utf-16-le",
    (True, False, True, False): "utf-16-be",
}


class TextFileError(ValueError):
    """The content of a file cannot be decoded as text."""


def decode_text(content: bytes) -> str:
    """Decode a file's content and remove its byte order mark. Raises TextFileError if it is not
    text.
    """
    mark, encoding = next(
        (found for found in _MARKS if content.startswith(found[0])), (b"", _without_mark(content))
    )
    try:
        text = content[len(mark) :].decode(encoding)
    except UnicodeDecodeError as error:
        if encoding != "utf-8" or mark:
            raise TextFileError(
                f"starts as {encoding.upper()} but is damaged at byte {len(mark) + error.start}: "
                "save it as UTF-8"
            ) from None
        text = content.decode("latin-1")
    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise TextFileError(f"is not a text file (line {line} holds a NUL byte): save it as UTF-8")
    # DOS editors end a file with Ctrl-Z.
    return text.removesuffix("\x1a")


def _without_mark(content: bytes) -> str:
    return _NULS.get(tuple(byte == 0 for byte in content[:4]), "utf-8")
