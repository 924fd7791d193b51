"""The loop thread that a process's blocking clients share, and its handling of fork and exit."""

from __future__ import annotations

import atexit
import sys
from _queue import Empty, SimpleQueue
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import ClassVar, Final, Protocol

from minikafka.runtime.loop_thread import LoopThread
from minikafka.runtime.system import after_fork, around_fork
from minikafka.runtime.threads import Waiter, real_lock
from minikafka_client.errors import ClientError

_PAUSE_S: Final = 2.0
"""The longest time that a fork and the loop thread wait for each other."""


class OpenClient(Protocol):
    closes_first: ClassVar[bool]

    def begin_close(self) -> Callable[[], object]:
        """Begin to close the client, and return a function that waits until it is closed."""


class SharedThread(LoopThread):
    """The loop thread of all blocking clients.

    They share one loop because a transaction or a schema registry can involve several clients.
    """

    def __init__(self) -> None:
        self.clients: dict[OpenClient, None] = {}
        super().__init__()

    def new_waiter(self) -> Waiter:
        self.check_may_block()
        return super().new_waiter()

    def check_may_block(self) -> None:
        if self.is_current:
            raise ClientError(
                "this callback runs in the clients' background thread, where a blocking call "
                "would never return: use post() or submit(), or pass the work to another thread"
            )


class Process:
    """The state of the blocking clients in one process. A forked child gets a new instance."""

    current: ClassVar[Process]

    def __init__(self, parent: Process | None = None) -> None:
        self.is_inherited = False
        # The parent's clients must never be finalized here, because they share its sockets.
        self._parent = parent
        self._starting = real_lock()
        self._thread: SharedThread | None = None
        self._resumed: SimpleQueue[None] = SimpleQueue()

    @property
    def thread(self) -> SharedThread:
        """The loop thread. It starts on first use, so that a server can fork without threads."""
        if self._thread is None:
            with self._starting:
                if self._thread is None:
                    self._thread = SharedThread()
                    self._watch_multiprocessing()
        return self._thread

    def _watch_multiprocessing(self) -> None:
        """Close the clients when a child of `multiprocessing` ends, because it skips `atexit`."""
        if (util := sys.modules.get("multiprocessing.util")) is None or self.is_inherited:
            return
        if sys.modules["multiprocessing"].parent_process() is not None:
            util.Finalize(None, self.close_clients, exitpriority=-50)
        else:  # This may be a child that is still importing the main module.
            util.register_after_fork(self, Process._watch_multiprocessing)

    def close_clients(self) -> None:
        """Close the consumers, whose hooks may still send records, and then the other clients."""
        try:
            self._close_together(closes_first=True)
        finally:
            self._close_together(closes_first=False)

    def _close_together(self, *, closes_first: bool) -> None:
        with ExitStack() as waits:
            for client in list(self._thread.clients if self._thread else ()):
                if client.closes_first == closes_first:
                    waits.callback(client.begin_close())

    def pause(self) -> None:
        """Hold the loop between two callbacks, so that a child inherits no half-imported module."""
        if self._thread is None or self._thread.is_current:
            return
        paused: SimpleQueue[None] = SimpleQueue()

        def hold() -> None:
            paused.put(None)
            with suppress(Empty):
                self._resumed.get(timeout=_PAUSE_S)

        while not self._resumed.empty():
            self._resumed.get()
        self._thread.loop.call_soon_threadsafe(hold)
        with suppress(Empty):
            paused.get(timeout=_PAUSE_S)

    def resume(self) -> None:
        if self._thread is not None:
            self._resumed.put(None)


def _begin_child() -> None:
    Process.current.is_inherited = True
    Process.current = Process(Process.current)


Process.current = Process()
around_fork(lambda: Process.current.pause(), lambda: Process.current.resume())
after_fork(_begin_child)
# Exit handlers run in reverse order, so those that the application adds can still use its clients.
atexit.register(lambda: Process.current.close_clients())
