"""A background event loop that refuses work after it is closed or inherited by a fork."""

from collections.abc import Awaitable, Callable
from concurrent.futures import Future

from minikafka.runtime.loop_thread import LoopThread
from minikafka.runtime.unpatched import real_os

__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class ClientLoop(LoopThread):
    """A loop thread that belongs to one test or `with` block."""

    def __init__(self) -> None:
        self._pid = real_os.getpid()
        self._is_closed = False
        super().__init__()

    def submit[T](self, begin: Callable[[], Awaitable[T]]) -> Future[T]:
        """Await `begin()` in a task on this event loop, and return a future for the result."""
        self.check_open()
        return super().submit(begin)

    def check_open(self) -> None:
        """Raise RuntimeError if the loop is closed or belongs to the parent of a forked process."""
        if self._is_closed:
            raise RuntimeError("this client is closed because its test or `with` block has ended")
        if real_os.getpid() != self._pid:
            raise RuntimeError(
                "this client was opened before a fork; open a new one in this process"
            )

    def close(self) -> None:
        """Cancel the remaining tasks and wait until the event loop is closed."""
        self._is_closed = True
        if real_os.getpid() == self._pid:
            super().close()
