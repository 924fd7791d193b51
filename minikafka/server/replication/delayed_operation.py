"""What waits in the purgatory: a request, or what stands for several."""

from __future__ import annotations

from typing import Protocol

from minikafka.protocol.errors import KafkaError


class DelayedOperation(Protocol):
    """Something that is completed by a change of a partition, or by its deadline."""

    def try_complete(self) -> None:
        """Something changed: answer, or go on waiting."""
        ...

    def expire(self) -> None:
        """The deadline has come: answer with what there is."""
        ...

    def fail(self, error: KafkaError) -> None:
        """One of the above has raised: answer that."""
        ...
