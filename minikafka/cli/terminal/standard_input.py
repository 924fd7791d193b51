"""Reads stdin in chunks without blocking the event loop."""

from collections.abc import AsyncIterator
from typing import Final

from minikafka.runtime.pipes import read_some

_READ_BYTES: Final = 256 * 1024


async def split_input(fd: int, delimiter: bytes) -> AsyncIterator[list[bytes]]:
    """Read from the file descriptor `fd` and split the input at a delimiter. After each read, yield
    a list of the parts that are complete.

    The last part does not need a delimiter. A delimiter at the end of the input does not produce an
    empty part.
    """
    rest = b""
    while chunk := await read_some(fd, _READ_BYTES):
        *parts, rest = (rest + chunk).split(delimiter)
        if parts:
            yield parts
    if rest:
        yield [rest]
