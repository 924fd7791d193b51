"""The result of a coordinator operation: records to append and responses to send afterwards.

One operation can respond to many requests. For example, the last JoinGroup of a rebalance completes
the JoinGroup requests of all members. Each response is therefore paired with a `Waiter`, the object
that represents its pending request. Requests without a response keep waiting.
"""

from typing import Any, Final, NamedTuple, Protocol

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.types import Message
from minikafka.server.state_machine import decision

MAX_TOMBSTONES_PER_STEP: Final = 1000
"""The number of tombstones after which a coordinator may pause while it removes the data of deleted
topics. The coordinator runtime then calls it again to continue.
"""


class CurrentTime(NamedTuple):
    """The time at which a coordinator operation runs, on both the monotonic clock and the wall
    clock.
    """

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


class Waiter[ResponseT](Protocol):
    """A request that is waiting for a coordinator's response.

    The coordinator calls exactly one of two methods, once: `answer` with the response, or `fail`
    with an error. Code that only fails requests takes a `Waiter[Never]`, which every waiter is.
    """

    def answer(self, response: ResponseT, /) -> None:
        """Deliver a coordinator's response to the waiting request. If the request involves several
        coordinators, `response` is only this coordinator's part.
        """
        ...

    def fail(self, error: KafkaError) -> None: ...


Answer = tuple[Waiter[Any], object]
"""A pending request, paired with either its response or the `KafkaError` that fails it."""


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
        """The responses that the coordinator sends once this operation's records and all earlier
        records are committed.
        """
        return self.response

    def log(self, template: str, *arguments: object) -> None:
        """Queue a log message, to be emitted once the coordinator has written this operation's
        records. The arguments are the same as for `Logger.info`.
        """
        self.log_lines += ((template, arguments),)

    def answer[ResponseT](
        self, waiter: Waiter[ResponseT], response: ResponseT | KafkaError
    ) -> None:
        """Queue `response` for the pending request `waiter`. The coordinator sends it once this
        operation's records are committed.
        """
        self.response.append((waiter, response))
