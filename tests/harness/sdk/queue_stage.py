"""A fixture for share group tests: a topic of numbered records, and workers that consume it."""

import asyncio
from collections.abc import AsyncIterator, Coroutine, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import new_topic
from harness.waiting import eventually
from minikafka_client import Admin, Producer, ResourceType, ShareConsumer, ShareRecord, ShareService

QUICK: dict[str, Any] = {"start": "earliest", "value_deserializer": int, "fetch_max_wait_ms": 50}


@dataclass
class QueueStage:
    """A topic with one partition whose values count up from 0, and a share group of the
    same name.
    """

    broker: RunningBroker
    topic: str = ""
    tasks: list[asyncio.Task[Any]] = field(default_factory=list)

    @property
    def bootstrap(self) -> str:
        return self.broker.bootstrap

    async def fill(self, count: int, configs: Mapping[str, str | int] | None = None) -> None:
        self.topic = await new_topic(self.broker)
        async with Admin(self.bootstrap) as admin, Producer(self.bootstrap) as producer:
            at_once = {"share.assignment.interval.ms": 0, **(configs or {})}
            await admin.alter_configs(ResourceType.GROUP, self.topic, at_once)
            for number in range(count):
                producer.post(self.topic, b"%d" % number)

    def worker(self, bootstrap: str = "", **options: Any) -> ShareConsumer[bytes, Any]:
        address = bootstrap or self.bootstrap
        return ShareConsumer(address, self.topic, group=self.topic, **QUICK | options)

    def serve(self, handler: Any, **options: Any) -> ShareService[bytes, Any]:
        options.setdefault("dead_letter_topic", None)
        service: ShareService[bytes, Any] = ShareService(
            handler, self.bootstrap, self.topic, group=self.topic, **QUICK | options
        )
        self.spawn(service.run())
        return service

    def spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        self.tasks.append(asyncio.create_task(work))
        return self.tasks[-1]

    async def take(self, worker: ShareConsumer[bytes, Any], count: int) -> list[ShareRecord]:
        records: list[ShareRecord] = []
        async with asyncio.timeout(30):
            while len(records) < count:
                records += await worker.next_batch()
        return records

    async def until_done(self) -> None:
        """Wait until every record is acknowledged or archived."""
        async with Admin(self.bootstrap) as admin:

            async def is_done() -> bool:
                offsets = await admin.list_share_group_offsets(self.topic)
                return [each.lag for each in offsets.values()] == [0]

            await eventually(is_done)


@asynccontextmanager
async def queue_staged(broker: RunningBroker) -> AsyncIterator[QueueStage]:
    """Yield a QueueStage. On exit, cancel its tasks and re-raise the first exception among them."""
    stage = QueueStage(broker)
    try:
        yield stage
    finally:
        for task in stage.tasks:
            task.cancel()
        for result in await asyncio.gather(*stage.tasks, return_exceptions=True):
            if isinstance(result, Exception):
                raise result
