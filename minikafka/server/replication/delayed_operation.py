"""The interface of the requests that wait in the purgatory."""

from __future__ import annotations

from typing import Protocol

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
