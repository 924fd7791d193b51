"""Reads stdin in chunks without blocking the event loop."""

from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE, getincrementaldecoder
from collections.abc import AsyncIterator
from typing import Final

from minikafka.runtime.pipes import read_some
from minikafka.text.text_file import TextFileError

_READ_BYTES: Final = 256 * 1024
_ENCODINGS: Final = {BOM_UTF8: "utf-8", BOM_UTF16_LE: "utf-16-le", BOM_UTF16_BE: "utf-16-be"}
BYTE_ORDER_MARKS: Final = tuple(_ENCODINGS)


def split_input(fd: int, delimiter: bytes) -> AsyncIterator[list[bytes]]:
    """Read from the file descriptor `fd` and split the input at a delimiter. After each read, yield
    a list of the parts that are complete.

    The last part does not need a delimiter. A delimiter at the end of the input does not produce an
    empty part.
    """
    return _split(_chunks(fd), delimiter)


async def split_lines(fd: int, line_end: bytes) -> AsyncIterator[list[bytes]]:
    """Split the input as `split_input` does, but take a leading byte order mark to declare text.

    Such text is returned in UTF-8, without the mark and without each line's final CR. Raises
    TextFileError at a line that is not valid UTF-16, after the lines before it.
    """
    start, chunks = b"", _chunks(fd)
    async for chunk in chunks:  # A pipe can deliver the mark in pieces.
        start += chunk
        if not any(each.startswith(start) and each != start for each in BYTE_ORDER_MARKS):
            break
    mark = next(filter(start.startswith, BYTE_ORDER_MARKS), b"")
    chunks = _joined(start.removeprefix(mark), chunks)
    if mark not in (b"", BOM_UTF8):
        chunks = _as_utf8(chunks, _ENCODINGS[mark])
    async for lines in _split(chunks, line_end):
        yield [each.removesuffix(b"\r") for each in lines] if mark else lines


async def _chunks(fd: int) -> AsyncIterator[bytes]:
    while chunk := await read_some(fd, _READ_BYTES):
        yield chunk


async def _joined(first: bytes, rest: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    yield first
    async for chunk in rest:
        yield chunk


async def _as_utf8(chunks: AsyncIterator[bytes], encoding: str) -> AsyncIterator[bytes]:
    decoder = getincrementaldecoder(encoding)()
    try:
        async for chunk in chunks:
            text, nul, _ = decoder.decode(chunk).partition("\0")
            yield text.encode()
            if nul:  # UTF-32 and binary data can start with the same two bytes.
                raise TextFileError("the input starts like UTF-16, but holds a NUL")
        decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        yield error.object[: error.start].decode(encoding).partition("\0")[0].encode()
        raise TextFileError("the input starts like UTF-16, but is not valid UTF-16") from None


async def _split(chunks: AsyncIterator[bytes], delimiter: bytes) -> AsyncIterator[list[bytes]]:
    rest = b""
    async for chunk in chunks:
        *parts, rest = (rest + chunk).split(delimiter)
        if parts:
            yield parts
    if rest:
        yield [rest]
