"""Writes records to stdout for `minikafka consume` and `kafka-console-consumer`.

A pipe or a terminal blocks for as long as its reader likes, so a thread writes to it while the
event loop sends heartbeats and handles signals. A regular file has no reader, and is written
directly. Both bypass `sys.stdout`, whose lock a blocked thread would hold when the process exits.
"""

from __future__ import annotations

import asyncio
import os
import stat
import sys
from contextlib import suppress
from functools import partial
from typing import Final, Self

from minikafka.runtime.pipes import wait_in_thread, write_all
from minikafka.runtime.tasks import Scope

SLOW_READER_LOGGER: Final = "minikafka_client.consumer.leases"
"""Its warning about slow processing would block the event loop with `2>&1 | less`."""
_BUFFER_BYTES: Final = 64 * 1024
_PATIENCE_S: Final = 2.0
"""How long a signal or a rebalance waits for a slow reader."""


class RecordWriter:
    """Buffers formatted records, and tells its caller when they may be committed or accepted.

    Leaving its `async with` block flushes the rest. After a signal, that waits only briefly.
    """

    def __init__(self) -> None:
        self._fd = sys.stdout.fileno()
        self._is_file = stat.S_ISREG(os.fstat(self._fd).st_mode)
        self._buffer: list[bytes] = []
        self._added_bytes = self._written_bytes = 0
        self._scope = Scope("output", lambda name, error: None)  # `flush` raises the error.
        self._writing: asyncio.Task[None] | None = None
        self._failure: OSError | None = None
        self._is_closed = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._is_closed = True
        try:
            if kind is asyncio.CancelledError:
                await self._flush_briefly()
            else:
                await self.flush()
        finally:
            await self._scope.close()

    @property
    def is_flushed(self) -> bool:
        """Whether everything that was added has been written."""
        return self._written_bytes == self._added_bytes

    def add(self, data: bytes) -> bool:
        """Buffer `data`, and return whether the caller must flush before it adds more."""
        if data:
            self._buffer.append(data)
            self._added_bytes += len(data)
        return self._added_bytes - self._written_bytes >= _BUFFER_BYTES

    async def flush(self) -> None:
        """Wait until everything added so far is written. Cancelling this does not stop a write.

        Raises OSError if this write or an earlier one has failed.
        """
        wanted_bytes = self._added_bytes
        while self._written_bytes < wanted_bytes:
            if self._failure is not None:
                raise self._failure
            if self._is_file:
                await self._write()
                continue
            if self._writing is None or self._writing.done():
                self._writing = self._scope.spawn(self._write(), "write")
            await asyncio.wait([writing := self._writing])
            writing.result()

    async def try_flush(self) -> bool:
        """Flush for a rebalance, and return whether that succeeded within a short time.

        The result is False once the block has ended, because the caller may have dropped records.
        """
        with suppress(OSError):  # The next flush raises it again.
            return not self._is_closed and await self._flush_briefly()
        return False

    async def _flush_briefly(self) -> bool:
        with suppress(TimeoutError):
            async with asyncio.timeout(_PATIENCE_S):
                await self.flush()
            return True
        return False

    async def _write(self) -> None:
        data, self._buffer = b"".join(self._buffer), []
        try:
            if self._is_file:
                write_all(self._fd, data)
            else:
                await wait_in_thread(partial(write_all, self._fd, data))
        except OSError as error:
            self._failure = error
        else:
            self._written_bytes += len(data)
