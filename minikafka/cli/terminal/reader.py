"""Notices that whoever reads a pipe has gone, also while there is nothing to write."""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager


@asynccontextmanager
async def until_reader_goes(fd: int) -> AsyncIterator[None]:
    """Raises BrokenPipeError in the block when `fd` is a pipe that nobody reads any more."""
    if not stat.S_ISFIFO(os.fstat(fd).st_mode):
        yield
        return
    loop = asyncio.get_running_loop()
    task = asyncio.current_task()
    assert task is not None, "run as a task"
    has_gone = False

    def gone() -> None:
        nonlocal has_gone
        has_gone = True
        loop.remove_reader(fd)
        task.cancel()

    # Nothing can be read from this end: it is ready only when the other one is closed.
    loop.add_reader(fd, gone)
    try:
        yield
    except asyncio.CancelledError:
        if has_gone and not task.uncancel():
            raise BrokenPipeError from None
        raise
    finally:
        loop.remove_reader(fd)
