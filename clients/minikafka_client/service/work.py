"""The state of handling one record, from the first attempt to the last."""

import asyncio
from collections.abc import Awaitable, Generator
from contextvars import Context
from dataclasses import dataclass
from math import inf
from typing import Any

from minikafka.channel.backoff import Backoff
from minikafka_client.errors import ClientError
from minikafka_client.fetched import ConsumerRecord


@dataclass(slots=True)
class ThreadCall:
    """A call of the handler in another thread, which continues even if `result` is cancelled.

    `ended` is done when the thread has left the handler.
    """

    result: Awaitable[None]
    ended: asyncio.Future[None]

    def __await__(self) -> Generator[Any]:
        return self.result.__await__()


@dataclass(slots=True, eq=False, kw_only=True)
class Work:
    """The state of a service's attempts to handle one consumed record.

    The `record` attribute holds the record as it was read, before deserialization.
    """

    record: ConsumerRecord
    attempts: int = 0
    started: float = inf
    """The event loop time of the handler's first call, plus any waits for overdue threads."""
    allowed_until: float = -inf
    """The event loop time at which the running handler reaches `handler_timeout_ms`. Until then the
    record is not stuck. The value is infinite during the wait for an overdue thread, and in the
    past if no such handler is running.
    """
    failed_at: float = -inf
    """The event loop time at which the handler last failed for the record."""
    overdue_call: tuple[ThreadCall, float] | None = None
    """The call that has exceeded `handler_timeout_ms` in its thread, and the event loop time until
    which the service waits for it.
    """
    backoff: Backoff | None = None
    failure: ClientError | None = None
    """The error after which the handler is not called again for the record. Once it is set, the
    record only needs to be written to the dead-letter topic.
    """
    trace: Context | None = None
    """The context variables from inside the tracing span of the last attempt to handle the record.
    They let the write to the dead-letter topic continue the same trace.
    """
    obstacle: str | None = None
    """The reason why the service has not finished the record yet, or None if no attempt has
    failed.
    """
    is_abandoned: bool = False
    """Whether the task that handles the record was cancelled by the service and not by the
    application.
    """

    async def wait_for_thread(self) -> bool:
        """Wait for `overdue_call` until its time limit, and return whether its thread has ended.

        The wait does not count towards `stuck_after_ms`, or a liveness probe could restart the
        service before every dead letter.
        """
        assert self.overdue_call is not None, "the record's last attempt must have timed out"
        (call, until), self.overdue_call = self.overdue_call, None
        now = asyncio.get_running_loop().time
        began, obstacle = now(), self.obstacle
        self.obstacle = "the handler has exceeded handler_timeout_ms, and is still running"
        self.allowed_until = inf
        await asyncio.wait([call.ended], timeout=max(0.0, until - began))
        self.started += now() - began
        self.obstacle, self.allowed_until = obstacle, began
        return call.ended.done()
