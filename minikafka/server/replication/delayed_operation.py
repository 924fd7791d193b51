"""The interfaces of the requests that wait in the purgatory, and of partition watchers."""

from abc import ABC, abstractmethod
from typing import Any, Protocol

from minikafka.protocol.errors import KafkaError


class DelayedOperation(Protocol):
    """An operation that completes when a partition changes or when its timeout expires."""

    def try_complete(self) -> None:
        """Complete the delayed operation if what it is waiting for has happened. Otherwise, do
        nothing.
        """
        ...

    def expire(self) -> None:
        """Complete the operation with the results so far, because its timeout has expired."""
        ...

    def fail(self, error: KafkaError) -> None:
        """Complete the delayed operation with `error`. The purgatory calls this if retrying or
        expiring the operation raised an exception.
        """
        ...


class WaitingLine(ABC):
    """Delayed operations that compete for the same records, so that a change concerns only some."""

    __slots__ = ()

    @abstractmethod
    def next_to_try(self) -> DelayedOperation | None:
        """Return the next operation to retry, or None to end this pass through the line."""


class Watcher(Protocol):
    """A subscriber to the changes of partitions, such as a fetch session."""

    @property
    def waiting(self) -> DelayedOperation | None:
        """The delayed operation, such as a fetch, that the purgatory must retry when a watched
        partition changes, or None.
        """
        ...

    def changed(self, entry: Any, /) -> bool | None:
        """Record that a partition has changed. Return True to end the subscription to it.

        `entry` is the value that the watcher registered for that partition. Its type differs from
        watcher to watcher, and the purgatory passes it back unchanged.
        """
        ...
