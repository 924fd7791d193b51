"""Lets the test kit write to a coordinator shard without a client request."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from minikafka.protocol.errors import KafkaError
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext


class ShardWriter:
    """Writes records to one coordinator shard, and acts as the `Waiter` for those writes.

    Writes change the shard's state immediately, and `commit` waits until they are replicated.
    `index` is the shard's partition index.
    """

    def __init__(self, context: CoordinatorContext[Any]) -> None:
        self.index = int(context.name.rpartition("-")[2])
        self._context = context
        self._outcomes: asyncio.Queue[KafkaError | None] = asyncio.Queue()
        self._write_count = 0

    def write(self, decide: Callable[[Decision, CurrentTime], object]) -> None:
        """Call `decide`, which adds records to a decision object. Then append those records to the
        shard's log and apply them to its state.
        """

        def operation(shard: object, decision: Decision, now: CurrentTime) -> None:
            decide(decision, now)
            if all(waiter is not self for waiter, _ in decision.answers):
                decision.answer(self, None)

        self._write_count += 1
        self._context.write(self, operation)

    async def commit(self) -> None:
        """Wait until all writes are committed. If one fails, raise its KafkaError."""
        while self._write_count:
            self._write_count -= 1
            if (error := await self._outcomes.get()) is not None:
                raise error

    def answer(self, response: Any) -> None:
        """Record that a write was committed."""
        self._outcomes.put_nowait(None)

    def fail(self, error: KafkaError) -> None:
        """Record that a write failed with `error`."""
        self._outcomes.put_nowait(error)
