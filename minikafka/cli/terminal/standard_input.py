"""Reads stdin in chunks without blocking the event loop."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from typing import Final

_READ_BYTES: Final = 256 * 1024


async def split_input(fd: int, delimiter: bytes) -> AsyncIterator[list[bytes]]:
    """Read from the file descriptor `fd` and split the input at a delimiter. After each read, yield
    a list of the parts that are complete.

    The last part does not need a delimiter. A delimiter at the end of the input does not produce an
    empty part.
    """
    rest = b""
    async for chunk in _chunks(fd):
        *parts, rest = (rest + chunk).split(delimiter)
        if parts:
            yield parts
    if rest:
        yield [rest]


async def _chunks(fd: int) -> AsyncIterator[bytes]:
    loop = asyncio.get_running_loop()
    watched = True
    while True:
        readable = loop.create_future()
        if watched:
            try:
                loop.add_reader(fd, _wake, readable)
            except PermissionError:
                watched = False  # A regular file is always readable and cannot be polled.
        if not watched:
            loop.call_soon(_wake, readable)
        try:
            await readable
        finally:
            if watched:
                loop.remove_reader(fd)
        chunk = os.read(fd, _READ_BYTES)
        if not chunk:
            return
        yield chunk


def _wake(readable: asyncio.Future[None]) -> None:
    if not readable.done():
        readable.set_result(None)
