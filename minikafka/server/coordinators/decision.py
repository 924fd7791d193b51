"""The result of a coordinator's operation: records to append, and responses to send afterwards.

One operation may answer many requests: the last JoinGroup of a generation answers all that wait.
So each response names the waiter that it is for; waiters that are not named go on waiting.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple, Protocol

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.types import Message
from minikafka.server.state_machine import decision

TOMBSTONES_AT_ONCE: Final = 1000
"""A shard may stop at so many for deleted topics, and is then asked again."""


class CurrentTime(NamedTuple):
    """When an operation is decided, by both clocks."""

    monotonic_ms: int
    """Loop time: for deadlines and sessions."""
    wall_ms: int
    """Since 1970: for timestamps and retention."""


class CoordinatorRecord(NamedTuple):
    """A record of a coordinator's topic; without a value it is a tombstone."""

    key: Message
    value: Message | None
    version: int = 0
    offset: int = -1
    """Its place in the log, when it is replayed of a topic that is not compacted."""


class Waiter(Protocol):
    """A request that waits for its answer; gets exactly one."""

    def answer(self, response: Any) -> None:
        """The response, or this waiter's part of one."""
        ...

    def fail(self, error: KafkaError) -> None:
        """The request is refused as a whole."""
        ...


Answer = tuple[Waiter, Any]
"""(who, the response or a part of one, or the KafkaError that refuses it)"""


class Decision(decision.Decision[list[CoordinatorRecord], list[Answer]]):
    """Records, and answers to any number of waiters; filled while an operation is decided."""

    __slots__ = ("log_lines", "producer")

    def __init__(self) -> None:
        super().__init__([], [])
        self.producer: tuple[int, int] | None = None
        """(id, epoch) of the producer of whose transaction the records are a part."""
        self.log_lines: tuple[tuple[str, tuple[object, ...]], ...] = ()

    @property
    def answers(self) -> list[Answer]:
        """Whom to answer, and what; without records, when everything before is committed."""
        return self.response

    def log(self, template: str, *arguments: object) -> None:
        """Have a line logged when the records are written; as `Logger.info` takes it."""
        self.log_lines += ((template, arguments),)

    def answer(self, waiter: Waiter, response: Any) -> None:
        """Answer `waiter` when the records are committed."""
        self.response.append((waiter, response))
