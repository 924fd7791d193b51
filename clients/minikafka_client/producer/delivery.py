"""The handle that `Producer.send` returns, and the result that the records of a batch share.

`send` runs once per record, so a handle is only (result, index), and a future exists only for a
caller that awaits it. Measured: bench/sdk/produce.py.
"""

from __future__ import annotations

import asyncio
from collections.abc import Generator, Iterable, Sequence
from typing import Any

from minikafka_client.errors import ClientError
from minikafka_client.producer.record import RecordMetadata


class ProduceResult:
    """Accepted records that complete together: acknowledged, failed or forwarded.

    Records are forwarded when they move into other batches: their topic has become known, their
    batch was split, or their partition is gone. `forwarded` then has the new handle of each.
    `partition` is -1 while unknown; `deadline` is the loop time at which the records expire.
    """

    __slots__ = (
        "_waiters",
        "deadline",
        "done",
        "failure",
        "forwarded",
        "last_error",
        "partition",
        "size_bytes",
        "topic",
    )

    def __init__(self, topic: str, partition: int, deadline: float) -> None:
        self.topic = topic
        self.partition = partition
        self.deadline = deadline
        self.size_bytes = 0
        self.done = False
        self.failure: ClientError | None = None
        self.last_error: ClientError | None = None
        """The latest retriable error, which explains a timeout."""
        self.forwarded: Sequence[Delivery] = ()
        self._waiters: list[asyncio.Future[None]] = []

    @property
    def location(self) -> str:
        """Topic and partition, for messages."""
        return self.topic if self.partition < 0 else f"{self.topic}-{self.partition}"

    @property
    def record_count(self) -> int:
        """The number of records; a result that is not a batch stands for one rejected record."""
        return 1

    def delivery(self, index: int) -> Delivery:
        """A handle for one of the records."""
        delivery = Delivery()
        delivery.batch, delivery.index = self, index
        return delivery

    def metadata(self, index: int) -> RecordMetadata:
        """Where one of the records was written."""
        raise AssertionError("only a ProducerBatch can be acknowledged")

    def expedite(self) -> None:
        """Called when a caller begins to wait for one of the records."""

    def wait(self, loop: asyncio.AbstractEventLoop | None = None) -> asyncio.Future[None]:
        """A future for one caller; cancelling it does not affect the others."""
        waiter: asyncio.Future[None] = (loop or asyncio.get_running_loop()).create_future()
        self._waiters.append(waiter)
        return waiter

    def finish(self, failure: ClientError | None) -> None:
        """Wake all callers. Only `IncompleteBatches` calls this."""
        self.done = True
        self.failure = failure
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(None)
        self._waiters.clear()


async def all_completed(results: Iterable[ProduceResult]) -> None:
    """Wait until all these records are acknowledged or have failed, wherever they are forwarded."""
    remaining = list(results)
    while remaining:
        # Waiting for the newest first takes the fewest wake-ups.
        result = remaining.pop()
        if not result.done:
            await result.wait()
        if result.forwarded:
            remaining += dict.fromkeys(each.batch for each in result.forwarded)


class Delivery:
    """What `Producer.send` returns. Awaiting it gives the record's metadata, and is optional.

    Awaiting raises a ClientError if the record was not acknowledged. A handle may be awaited by
    several tasks and more than once; cancelling the wait does not withdraw the record.
    """

    # There is no __init__, because calling one would cost as much as the rest of `send`.
    __slots__ = ("batch", "index")

    batch: ProduceResult
    index: int

    def __await__(self) -> Generator[Any, None, RecordMetadata]:
        while not (result := self._current()).done:
            waiter = result.wait()
            result.expedite()
            yield from waiter
        if result.failure is not None:
            raise result.failure.with_traceback(None)
        return result.metadata(self.index)

    @property
    def done(self) -> bool:
        """Whether the record was acknowledged or has failed."""
        return self._current().done

    @property
    def failure(self) -> ClientError | None:
        """Why it failed, if it has."""
        return self._current().failure

    def _current(self) -> ProduceResult:
        while self.batch.forwarded:
            successor = self.batch.forwarded[self.index]
            self.batch, self.index = successor.batch, successor.index
        return self.batch
