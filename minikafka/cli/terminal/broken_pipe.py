"""Detects that the reading end of a pipe was closed, even while there is nothing to write."""

import asyncio
import os
import stat
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from minikafka.runtime.pipes import PipeWatch


@asynccontextmanager
async def stop_on_broken_pipe(fd: int) -> AsyncIterator[None]:
    """Interrupt the `async with` block with BrokenPipeError when the reading end of the pipe `fd`
    is closed. This has no effect if `fd` is not a pipe.
    """
    if not stat.S_ISFIFO(os.fstat(fd).st_mode):
        yield
        return
    task = asyncio.current_task()
    assert task is not None, "this context manager must be used in an asyncio task"
    has_gone = False

    def gone() -> None:
        nonlocal has_gone
        has_gone = True
        task.cancel()

    watch = PipeWatch(fd, gone)
    try:
        yield
    except asyncio.CancelledError:
        if has_gone and not task.uncancel():
            raise BrokenPipeError from None
        raise
    finally:
        watch.cancel()
