"""Lets the test kit write to a partition of a coordinator's internal topic without a client
request.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from minikafka.protocol.errors import KafkaError
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext


class ShardWriter:
    """Writes records to one partition of a coordinator's internal topic, and receives the outcome
    of each write.

    Writes change the coordinator's in-memory state immediately, and `commit` waits until they are
    replicated. `index` is the partition index.
    """

    def __init__(self, context: CoordinatorContext[Any]) -> None:
        self.index = int(context.name.rpartition("-")[2])
        self._context = context
        self._outcomes: asyncio.Queue[KafkaError | None] = asyncio.Queue()
        self._write_count = 0

    def write(self, decide: Callable[[Decision, CurrentTime], object]) -> None:
        """Run the callback `decide` as a write operation of the coordinator.

        The callback receives an object that collects records, and the current time. The coordinator
        appends the collected records to its log and applies them to its state.
        """

        def operation(shard: object, decision: Decision, now: CurrentTime) -> None:
            decide(decision, now)
            if all(waiter is not self for waiter, _ in decision.answers):
                decision.answer(self, None)

        self._write_count += 1
        self._context.write(self, operation)

    async def commit(self) -> None:
        """Wait until all of this object's writes to the coordinator's log are committed. If a write
        fails, raise its KafkaError.
        """
        while self._write_count:
            self._write_count -= 1
            if (error := await self._outcomes.get()) is not None:
                raise error

    def answer(self, response: Any) -> None:
        """Record that a write to the coordinator's log was committed. The coordinator calls this
        method.
        """
        self._outcomes.put_nowait(None)

    def fail(self, error: KafkaError) -> None:
        self._outcomes.put_nowait(error)
