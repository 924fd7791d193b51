"""Writes lines to a file descriptor without blocking, even if the reader stalls or exits."""

import os
import select
import stat
from collections import deque
from contextlib import suppress
from threading import Condition, Thread
from typing import Final

from minikafka.runtime.system import write_to_stream

QUEUED_BYTES_MAX: Final = 1 << 20
_FLUSH_TIMEOUT_S: Final = 1.0


class LineWriter:
    """Writes lines to a file descriptor, and drops lines rather than blocking the caller.

    Regular files are written directly. Pipes, sockets and terminals are written by a thread with a
    bounded queue. O_NONBLOCK is not an option, because it would affect every process that shares
    the descriptor. `dropped_count` counts the lines that did not fit into the queue or could not be
    written.
    """

    def __init__(self, descriptor: int) -> None:
        self.dropped_count = 0
        self._descriptor = descriptor
        self._is_file = False
        with suppress(OSError):  # If the descriptor is closed, every line will be dropped.
            self._is_file = stat.S_ISREG(os.fstat(descriptor).st_mode)
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._changed = Condition()
        self._thread: Thread | None = None

    def write(self, line: bytes) -> bool:
        """Write a line to the output, or queue it for the writer thread if the output is not a
        regular file.

        Return False if the line was dropped because the write failed or the queue is full.
        """
        with self._changed:
            if self._is_file or not self._start_thread():
                is_taken = self._write_whole(line)
            elif is_taken := self._queued_bytes + len(line) <= QUEUED_BYTES_MAX:
                self._enqueue(line)
            self.dropped_count += not is_taken
        return is_taken

    def flush(self) -> None:
        """Wait until all queued lines are written. Give up after one second without progress."""
        with self._changed:
            while self._queue and self._changed.wait(_FLUSH_TIMEOUT_S):
                pass

    def _enqueue(self, line: bytes) -> None:
        self._queue.append(line)
        self._queued_bytes += len(line)
        self._changed.notify_all()

    def _start_thread(self) -> bool:
        """Return whether the writer thread runs. Without it, blocking is better than silence."""
        if self._thread is None:
            thread = Thread(target=self._write_queued, name="minikafka-output", daemon=True)
            with suppress(RuntimeError):  # The process has reached its limit of threads.
                thread.start()
                self._thread = thread
        return self._thread is not None

    def _write_queued(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._queue)
                # Take all lines, because this thread rarely runs while the event loop is busy.
                lines = list(self._queue)
            data = b"".join(lines)
            is_written = self._write_whole(data)
            with self._changed:
                for _ in lines:
                    self._queue.popleft()
                self._queued_bytes -= len(data)
                self.dropped_count += 0 if is_written else len(lines)
                self._changed.notify_all()

    def _write_whole(self, data: bytes) -> bool:
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[write_to_stream(self._descriptor, rest) :]
            except BlockingIOError:  # Another process has made the descriptor non-blocking.
                select.select((), (self._descriptor,), ())
            except OSError:  # The reader has exited, or the disk is full.
                return False
        return True
