"""The result of a coordinator operation: records to append and responses to send afterwards.

One operation can answer many requests. For example, the last JoinGroup of a rebalance answers all
waiting members. Each response is therefore paired with its waiter, and waiters without a response
keep waiting.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple, Protocol

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.types import Message
from minikafka.server.state_machine import decision

MAX_TOMBSTONES_PER_STEP: Final = 1000
"""The number of tombstones after which a shard may pause while it removes the data of deleted
topics. The runtime then calls the shard again to continue.
"""


class CurrentTime(NamedTuple):
    """The time of an operation on both the monotonic clock and the wall clock."""

    monotonic_ms: int
    """The event loop's time, which is used for deadlines and sessions."""
    wall_ms: int
    """The Unix time, which is used for timestamps and retention."""


class CoordinatorRecord(NamedTuple):
    """A record of a coordinator's topic. A record whose value is None is a tombstone."""

    key: Message
    value: Message | None
    version: int = 0
    offset: int = -1
    """The record's offset in the log, set only when replaying a topic that is not compacted."""


class Waiter(Protocol):
    """A pending request. The coordinator calls either `answer` or `fail` on it, exactly once."""

    def answer(self, response: Any) -> None:
        """Deliver the response, or this waiter's part of a combined response."""
        ...

    def fail(self, error: KafkaError) -> None:
        """Fail the whole request with `error`."""
        ...


Answer = tuple[Waiter, Any]
"""A waiter and either its response or the `KafkaError` that fails it."""


class Decision(decision.Decision[list[CoordinatorRecord], list[Answer]]):
    """The records and responses that a coordinator operation collects while it runs."""

    __slots__ = ("log_lines", "producer")

    def __init__(self) -> None:
        super().__init__([], [])
        self.producer: tuple[int, int] | None = None
        """The producer id and epoch of the transaction that the records belong to, if there is
        one.
        """
        self.log_lines: tuple[tuple[str, tuple[object, ...]], ...] = ()

    @property
    def answers(self) -> list[Answer]:
        """The responses to send once these records and all earlier ones are committed."""
        return self.response

    def log(self, template: str, *arguments: object) -> None:
        """Log a message once the records are written. The arguments are as for `Logger.info`."""
        self.log_lines += ((template, arguments),)

    def answer(self, waiter: Waiter, response: Any) -> None:
        """Send `response` to `waiter` once the records are committed."""
        self.response.append((waiter, response))
