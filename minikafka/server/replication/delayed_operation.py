"""The interfaces of the requests that wait in the purgatory, and of partition watchers."""

from __future__ import annotations

from typing import Any, Protocol

from minikafka.protocol.errors import KafkaError


class DelayedOperation(Protocol):
    """An operation that completes when a partition changes or when its timeout expires."""

    def try_complete(self) -> None:
        """Complete the operation if its condition is now met, and otherwise keep waiting."""
        ...

    def expire(self) -> None:
        """Complete the operation with the results so far, because its timeout has expired."""
        ...

    def fail(self, error: KafkaError) -> None:
        """Complete the operation with `error`, after an exception in `try_complete` or `expire`."""
        ...


class Watcher(Protocol):
    """A subscriber to the changes of partitions, such as a fetch session."""

    @property
    def waiting(self) -> DelayedOperation | None:
        """The operation that the purgatory retries after a change, if there is one."""
        ...

    def changed(self, entry: Any, /) -> None:
        """Record that a partition has changed.

        `entry` is the value that the watcher registered for that partition. Its type differs from
        watcher to watcher, and the purgatory passes it back unchanged.
        """
        ...
