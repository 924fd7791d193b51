"""Passes the records that a blocking producer could not deliver to a callback that may block."""

import logging
import threading
from _queue import SimpleQueue
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from minikafka.runtime.threads import Waiter, start_thread
from minikafka.runtime.unpatched import monotonic_s
from minikafka_client.errors import BufferFull, ClientError, Timeout
from minikafka_client.producer import Delivery, HeadersLike
from minikafka_client.producer.delivery import ProduceResult

logger = logging.getLogger(__name__)

_CHECK_S: Final = 0.005

QueuedRecord = tuple[str, bytes | None, bytes | None, HeadersLike, int | None, int]


class UndeliveredRecord(NamedTuple):
    """A record that no broker has acknowledged. After a timeout, it may have been stored anyway.

    Attributes:
        topic: The name of the topic.
        key: The serialized key, or None.
        value: The serialized value, or None for a tombstone.
        headers: The `(name, value)` pairs of the headers.
        partition: The partition that the application asked for, or None.
        timestamp_ms: The record's timestamp, in milliseconds since the epoch.
        error: The reason why the delivery failed.
    """

    topic: str
    key: bytes | None
    value: bytes | None
    headers: HeadersLike
    partition: int | None
    timestamp_ms: int
    error: ClientError


class UndeliveredReporter:
    """Keeps records until their outcome is known, and calls `on_undelivered` in its own thread."""

    def __init__(self, callback: Callable[[UndeliveredRecord], object]) -> None:
        self.on_unsaved: Callable[[ClientError, object], None] = lambda *_: None
        """Receives a record's error and poster if the callback raises and no future reports it."""
        self._callback = callback
        self._pending: dict[ProduceResult, list[tuple[QueuedRecord, int, Delivery, object]]] = {}
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._first_thread: dict[None, object] = {}
        self._has_thread = self._has_ended = False
        self._thread_id: int | None = None
        self._failed_bytes = self._reported_bytes = 0  # Each is written by one thread only.

    def start(self) -> None:
        """Start the thread that calls `on_undelivered`, unless it is running."""
        if not self._has_thread:
            try:
                start_thread(self._work_if_first, "minikafka-undelivered")
            except RuntimeError:  # At the limit of threads, those that wait make the calls.
                return
            self._has_thread = True

    def watch(
        self, record: QueuedRecord, size_bytes: int, delivery: Delivery, poster: object
    ) -> None:
        """Report the record if its delivery fails. This method runs in the loop thread."""
        if not delivery.done:
            if (batch := delivery.batch) not in self._pending:
                batch.wait().add_done_callback(lambda _: self._review(batch))
            self._pending.setdefault(batch, []).append((record, size_bytes, delivery, poster))
        elif (error := delivery.batch.failure) is not None and not self._has_ended:
            self._failed_bytes += size_bytes
            undelivered = UndeliveredRecord(*record, error)
            self._jobs.put(partial(self._report, undelivered, size_bytes, delivery, poster))

    def catch_up(self, patience_ms: float) -> None:
        """Wait for the calls so far. Raise Timeout if one takes longer than `patience_ms`."""
        goal = self._failed_bytes
        while (reported := self._reported_bytes) < goal and not self._is_caller:
            if not self._wait_until_reported(reported + 1, patience_ms):
                raise Timeout("a call of on_undelivered has not returned within close_timeout_ms")

    def make_room(self, limit_bytes: int, timeout_ms: float) -> None:
        """Wait until at most `limit_bytes` are unreported. Raise BufferFull after `timeout_ms`."""
        goal = self._failed_bytes - limit_bytes
        if not (self._is_caller or self._wait_until_reported(goal, timeout_ms)):
            raise BufferFull("buffer_bytes of failed records are waiting for on_undelivered")

    def end(self, then: Callable[[], None] = lambda: None) -> None:
        """Call `then` and let the thread end, both after the calls so far.

        Later records are not reported, because their senders receive Closed.
        """
        self._has_ended = True
        if self._reported_bytes < self._failed_bytes:
            self._jobs.put(then)
        else:
            then()
        self._jobs.put(None)

    @property
    def _is_caller(self) -> bool:
        return threading.get_ident() == self._thread_id

    def _wait_until_reported(self, goal_bytes: int, timeout_ms: float) -> bool:
        if not self._has_thread:
            self._jobs.put(None)
            self._work()
        deadline = monotonic_s() + timeout_ms / 1000
        while self._reported_bytes < goal_bytes and monotonic_s() < deadline:
            Waiter().wait(_CHECK_S)
        return self._reported_bytes >= goal_bytes

    def _review(self, batch: ProduceResult) -> None:
        for each in self._pending.pop(batch):
            self.watch(*each)

    def _work_if_first(self) -> None:
        # Ctrl-C could leave a lock in `start` held, so several threads may have been started.
        if self._first_thread.setdefault(None, claim := object()) is claim:
            self._work()

    def _work(self) -> None:
        self._thread_id = threading.get_ident()
        while (job := self._jobs.get()) is not None:
            job()
        self._thread_id = None

    def _report(
        self, record: UndeliveredRecord, size_bytes: int, delivery: Delivery, poster: object
    ) -> None:
        try:
            self._callback(record)
        except Exception, SystemExit:  # The other records must still be reported.
            logger.exception("on_undelivered raised an exception for a record of %s", record.topic)
            if delivery.index not in delivery.batch.examined:
                self.on_unsaved(record.error, poster)
        self._reported_bytes += size_bytes
