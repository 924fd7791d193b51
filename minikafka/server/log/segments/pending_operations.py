"""Keeps a log consistent when the disk refuses a part of a change.

A change that involves several files has three phases:

1. It prepares. This may fail, and leaves the log as it was.
2. It takes effect in memory, without any I/O, and queues its file operations here.
3. The operations run, in an order that recovery can handle after a crash at any point.

An operation that fails stays in the queue. Readers already see the complete change, and the log
accepts no other change and no flush until the queue is empty.

Recovering the log from its files instead would need space and descriptors, so nothing could be read
or freed during a shortage. That is only done after an unexpected exception, which may have left any
part of the change behind (see `fail`).

See docs/design/log.md#atomic-changes.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from minikafka.server.log.errors import CorruptLogError, LogFailedError


class PendingOperations:
    """The file operations that are still needed to make a log's files match its state in memory.

    Each operation must be safe to repeat after it has failed, and should need no free space.
    """

    __slots__ = ("_directory", "has_failed", "queue")

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self.has_failed = False
        self.queue: list[Callable[[], object]] = []

    def add(self, operation: Callable[[], object]) -> None:
        self.queue.append(operation)

    def discard(self) -> None:
        """Drop the queued operations. Recovery handles that like a crash."""
        self.queue.clear()

    def finish(self) -> None:
        """Run the queued operations in order. Raises `OSError` at the first that fails."""
        try:
            while self.queue:
                self.queue[0]()
                del self.queue[0]
        except OSError, CorruptLogError:
            raise
        except Exception as error:
            raise self.fail(error) from error

    def fail(self, cause: Exception) -> LogFailedError:
        """Give up on a log whose change an unexpected exception has interrupted, and return the
        error to raise.

        The queue then never empties, so the log refuses every change, flush and clean close.
        """
        failure = LogFailedError(self._directory, cause)

        def refuse() -> None:
            raise failure.with_traceback(None)

        self.queue, self.has_failed = [refuse], True
        return failure.logged()

    @contextmanager
    def changing(self) -> Iterator[None]:
        """Call `fail` if the `with` block raises an unexpected exception."""
        try:
            yield
        except OSError, CorruptLogError:
            raise
        except Exception as error:
            raise self.fail(error) from error
