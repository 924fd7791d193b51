"""A fixture for tests of the SDK's `Service`: a topic of numbered records and its consumers."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import new_topic
from harness.waiting import eventually
from minikafka_client import Admin, ConsumerRecord, Producer, Service

QUICK = {"commit_interval_ms": 10, "heartbeat_interval_ms": 50, "fetch_max_wait_ms": 20}


@dataclass
class Stage:
    """A topic whose values count up, and a handler that blocks on the values in `blocked`."""

    broker: RunningBroker
    topic: str = ""
    handled: list[int] = field(default_factory=list)
    blocked: dict[int, asyncio.Event] = field(default_factory=dict)
    tasks: list[asyncio.Task[None]] = field(default_factory=list)

    async def fill(self, keys: str, partitions: int = 1, *, block: tuple[int, ...] = ()) -> None:
        self.topic = await new_topic(self.broker, partitions)
        self.blocked = {number: asyncio.Event() for number in block}
        async with Producer(self.broker.bootstrap) as producer:
            for n, key in enumerate(keys):
                producer.post(self.topic, b"%d" % n, key=key.encode(), headers={"own": b"1"})

    async def handle(self, record: ConsumerRecord[bytes, int]) -> None:
        assert record.value is not None
        if record.value in self.blocked:
            await self.blocked[record.value].wait()
        self.handled.append(record.value)

    def start(self, handler: Any = None, bootstrap: str = "", **options: Any) -> Service[Any, Any]:
        options = {**QUICK, "group": self.topic, "value_deserializer": int, **options}
        service = Service(
            handler or self.handle, bootstrap or self.broker.bootstrap, self.topic, **options
        )
        self.tasks.append(asyncio.create_task(service.run()))
        return service

    async def committed(self) -> int:
        async with Admin(self.broker.bootstrap) as admin:
            return sum((await admin.list_group_offsets(self.topic)).values())

    async def until_committed(self, count: int) -> None:
        async def reached() -> bool:
            return await self.committed() == count

        await eventually(reached)


@asynccontextmanager
async def staged(broker: RunningBroker) -> AsyncIterator[Stage]:
    """Yield a Stage, and cancel its services on exit."""
    stage = Stage(broker)
    try:
        yield stage
    finally:
        for task in stage.tasks:
            task.cancel()
        await asyncio.gather(*stage.tasks, return_exceptions=True)
