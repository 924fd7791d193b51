"""Creates uniquely named topics for the SDK's tests, and reads their records back."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from uuid import uuid4

from harness.brokers.broker import RunningBroker
from minikafka_client import Admin, Consumer, ConsumerRecord, NewTopic, Producer

_END = b"end of the test's records"


def ask_admin[T](bootstrap: str, question: Callable[[Admin], Awaitable[T]]) -> T:
    """Run `question` with a new admin client, for a test that has no event loop."""

    async def ask() -> T:
        async with Admin(bootstrap) as admin:
            return await question(admin)

    return asyncio.run(ask())


async def new_topic(
    broker: RunningBroker, partitions: int = 1, configs: Mapping[str, str] | None = None
) -> str:
    name = f"sdk-{uuid4().hex[:12]}"
    async with Admin(broker.bootstrap) as admin:
        await admin.create_topic(NewTopic(name, partitions, configs=configs or {}))
    return name


async def committed_records(broker: RunningBroker, topic: str) -> list[ConsumerRecord]:
    """Return the records that a read_committed consumer sees after all open transactions end."""
    async with asyncio.timeout(30):
        async with Producer(broker.bootstrap) as producer:
            ends = {
                number: (await producer.send(topic, _END, key=_END, partition=number)).offset
                for number in await producer.partitions(topic)
            }
        found = []
        async with Consumer(
            broker.bootstrap, topic, start="earliest", isolation_level="read_committed"
        ) as consumer:
            async for record in consumer:
                if record.value != _END:
                    found.append(record)
                elif ends.get(record.partition) == record.offset:
                    del ends[record.partition]
                    if not ends:
                        break
    return sorted(found)


async def committed_values(broker: RunningBroker, topic: str) -> list[bytes | None]:
    return [record.value for record in await committed_records(broker, topic)]
