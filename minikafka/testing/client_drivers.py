"""Adapts the drivers of the SDK's blocking clients to the clients of a test.

Synchronous fixtures and async code may use one client side by side. The drivers therefore keep no
records in the calling thread, and run each call in a task of its own. A rebalance does not wait for
a test that is doing something other than reading.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.unpatched import real_time_ns
from minikafka.testing.client_hooks import HookThreads
from minikafka.testing.client_loop import ClientLoop
from minikafka_client import Delivery, HeadersLike, Producer, TransactionHandle
from minikafka_client.blocking.client import Driver
from minikafka_client.blocking.outbox import Outbox
from minikafka_client.blocking.process import ClientThread, Process

_AHEAD_MAX_NS: Final = 3500 * 10**9
"""How far a record's timestamp may be ahead of real time. This is just below the default of
`log.message.timestamp.after.max.ms`.
"""
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class KitThread(ClientThread, ClientLoop):
    """The loop thread of one fixture or `with` block.

    It is not shared, so a hook may block or wait for other clients, and no task outlives its test.
    """

    def __init__(self) -> None:
        super().__init__(Process.current())
        self.hooks = HookThreads(self)


class KitDriver(Driver[Any]):
    """Operates a client that a fixture or a `with` block starts and closes."""

    def __init__(self, thread: KitThread, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.is_started = True  # A call must never start the client implicitly.
        self._thread = thread

    @property
    def thread(self) -> KitThread:
        return self._thread

    def release(self) -> None:
        """Prepare for the end of the loop thread."""
        self.is_closed = True

    def register(self) -> None:
        """Do not close the client at exit, when its brokers are gone."""

    def synchronize_fully(self) -> None:
        """Do nothing before a transaction, because the consumer's positions are up to date."""

    async def perform(self, function: Callable[[], Any]) -> Any:
        if WALL_TIME_NS.get(None) is None:
            WALL_TIME_NS.set(_limit_clock_skew(WALL_TIME_NS.get()))
        return await super().perform(function)

    def call_with_hooks(self, function: Callable[[], Any]) -> Any:
        """Do the same as `call`, and run the consumer's hooks in this thread meanwhile."""
        self.thread.check_may_block()
        return self.thread.hooks.run_during(partial(self.perform, function))

    def evaluate(self, function: Callable[[], Any]) -> Any:
        """Call `function` in the background thread, and return its result without awaiting it."""
        if self.thread.is_current:
            return function()
        return self.call(lambda: [function()])[0]


class KitOutbox(KitDriver, Outbox):
    """Passes each record to the asyncio producer at once, and lets that producer serialize it."""

    def __init__(self, thread: KitThread, client: Producer[Any, Any]) -> None:
        super().__init__(thread, client, max_block_ms=0)
        client._serializer, self.serializer = self.serializer, None

    def release(self) -> None:
        super().release()
        self.transactions.end_tasks()

    def put(self, *arguments: Any) -> None:
        self.thread.check_open()
        self._pass_to(self.client, *arguments)

    def put_in(self, handle: TransactionHandle[Any, Any], *arguments: Any) -> None:
        self._pass_to(handle, *arguments)

    def _pass_to(
        self,
        sender: Producer[Any, Any] | TransactionHandle[Any, Any],
        topic: str,
        key: Any,
        value: Any,
        headers: HeadersLike,
        partition: int | None,
        timestamp_ms: int | None,
        observer: Callable[[Delivery, object], None] | None = None,
    ) -> None:
        poster = self.note_poster(has_future=observer is not None)
        send = partial(
            sender.send,
            topic,
            value,
            key=key,
            headers=headers,
            partition=partition,
            timestamp_ms=timestamp_ms,
        )
        self.evaluate(lambda: (observer or _note_posted)(send(), poster))


def _note_posted(delivery: object, poster: object) -> None:
    """Do what `post` adds to `send`, but for the test's task or thread instead of the loop's."""
    if isinstance(delivery, Delivery):  # A subclass may have replaced `send`.
        delivery.batch.note_posted(delivery.index, poster)


def _limit_clock_skew(time_ns: Callable[[], int]) -> Callable[[], int]:
    """Wrap the clock that a producer uses to timestamp records, so that brokers accept the
    timestamps.

    The wrapper returns real time if the test has set its clock 3,500 seconds or more into the
    future.
    """

    def now_ns() -> int:
        seen_ns, real_ns = time_ns(), real_time_ns()
        return seen_ns if seen_ns - real_ns < _AHEAD_MAX_NS else real_ns

    return now_ns
