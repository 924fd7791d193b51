"""The producers and consumers that run during a guided scene (a failure demonstration in the
console), and the results that they observe.
"""

import asyncio
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from dataclasses import dataclass
from itertools import count
from typing import Any, Final, Literal

from minikafka.console.watching.session import Session
from minikafka_client import BrokerError, ClientError, Consumer, ErrorCode, Producer, TopicPartition

Acks = Literal["all", 1]

_LOAD_INTERVAL_S: Final = 0.15
_READ_TIMEOUT_MS: Final = 60_000
_LABEL_BYTES: Final = 12
TOMBSTONE: Final = "∅"
_QUICK: Final[dict[str, Any]] = {"retry_backoff_max_ms": 200, "close_timeout_ms": 2000}
PATIENT: Final[dict[str, Any]] = {
    "connect_timeout_ms": 60_000,
    "request_timeout_ms": 3_600_000,
    "delivery_timeout_ms": 86_400_000,
}
"""The options of a producer that must not give up because the user or the machine is slow."""


@dataclass
class TrackedRecord:
    """A record that the console sends during a failure demonstration, and whose delivery it shows
    to the user.

    `state` is "waiting", "acknowledged", "refused" or "lost". `old_leader` is set if the producer
    sent the record to a broker that had already been replaced as the leader.
    """

    name: str
    acks: Acks
    state: str = "waiting"
    offset: int | None = None
    is_read: bool = False
    old_leader: int | None = None


@dataclass
class Load:
    """The record counts of the background workload that runs during a failure demonstration in the
    console.
    """

    acknowledged: int = 0
    waiting: int = 0
    failed: int = 0
    read: int = 0


def label_of(key: bytes | None, value: bytes | None) -> str:
    """Return the label under which the console's demonstrations show a record. The label is
    `key:value`, or only the value if the record has no key.
    """
    text = TOMBSTONE if value is None else value[:_LABEL_BYTES].decode(errors="replace")
    return text if key is None else f"{key[:_LABEL_BYTES].decode(errors='replace')}:{text}"


class Clients:
    """Creates the producers and consumers for one failure demonstration in the console. This object
    owns the clients and their tasks until `close` is called.
    """

    def __init__(self, session: Session, topic: str) -> None:
        self.tracked_records: dict[str, TrackedRecord] = {}
        self.probes: dict[TopicPartition, str] = {}
        """The state of the last `probe` of each partition, as in `TrackedRecord.state`."""
        self.load: Load | None = None
        self.has_reader = False
        self._session = session
        self._topic = topic
        self._open = AsyncExitStack()
        self._tasks: set[asyncio.Task[None]] = set()
        self.groups: list[str] = []

    async def producer(self, acks: Acks, bootstrap: str | None = None, **more: Any) -> Producer:
        options = self._session.connection(f"acks-{acks}") | _QUICK | more
        made: Producer = Producer(
            bootstrap or self._session.options.bootstrap, acks=acks, **options
        )
        return await self._open.enter_async_context(made)

    async def consumer(self, name: str, group: str | None = None, **more: Any) -> Consumer:
        """Create a consumer that reads the failure demonstration's temporary topic from the
        beginning.

        If `group` is given, the consumer's group id is `group` prefixed with the topic's name.
        """
        if group is not None:
            group = f"{self._topic}-{group}"
            self.groups += [] if group in self.groups else [group]
        options = self._session.connection(name) | _QUICK | more
        made: Consumer = Consumer(
            self._session.options.bootstrap,
            self._topic,
            group=group,
            start="earliest",
            isolation_level="read_uncommitted",
            **options,
        )
        return await self._open.enter_async_context(made)

    def send(
        self, producer: Producer, acks: Acks, *names: str, old_leader: int | None = None
    ) -> list[TrackedRecord]:
        """Start sending one record per name to partition 0, with the name as its value. Return
        immediately with objects that track whether each record has been acknowledged.
        """

        async def deliver(tracked: TrackedRecord) -> None:
            try:
                sent = await producer.send(self._topic, tracked.name.encode(), partition=0)
                tracked.state, tracked.offset = "acknowledged", sent.offset
            except ClientError:
                tracked.state = "refused"

        for name in names:
            self.tracked_records[name] = TrackedRecord(name, acks, old_leader=old_leader)
            self._spawn(deliver(self.tracked_records[name]))
        return [self.tracked_records[name] for name in names]

    def burst(
        self, producer: Producer, partition: int, *names: str, **more: Any
    ) -> asyncio.Task[None]:
        """Queue one record per name at once, without tracking them, and return the task that
        flushes them.
        """

        async def deliver() -> None:
            for name in names:
                producer.post(self._topic, name.encode(), partition=partition, **more)
            await producer.flush()

        return self._spawn(deliver())

    def probe(self, producer: Producer, topic_partition: TopicPartition) -> None:
        """Start sending a record to a partition, and note in `probes` whether it is accepted."""
        topic, number = topic_partition

        async def deliver() -> None:
            try:
                await producer.send(topic, b"probe", partition=number)
                self.probes[topic_partition] = "acknowledged"
            except ClientError:
                self.probes[topic_partition] = "refused"

        self.probes[topic_partition] = "waiting"
        self._spawn(deliver())

    async def write(self, producer: Producer, *labels: str, **more: Any) -> dict[str, int]:
        """Produce one record for each label, in order. A label is `key:value`, or only a value.
        Return a mapping from each label to the partition to which its record was written.
        """
        partitions = {}
        for label in labels:
            key, _, text = label.rpartition(":")
            value = None if text == TOMBSTONE else text.encode()
            sent = await producer.send(self._topic, value, key=key.encode() or None, **more)
            partitions[label] = sent.partition
        return partitions

    async def read(self, consumer: Consumer, count: int) -> list[str]:
        """Consume `count` records and return their labels, such as `key:value`. Return fewer labels
        if no record arrives for a minute.
        """
        labels = []
        async for record in consumer.records(timeout_ms=_READ_TIMEOUT_MS):
            labels.append(label_of(record.key, record.value))
            if len(labels) == count:
                break
        return labels

    async def start_reader(self) -> None:
        """Start a background consumer that sets `is_read` on each entry of `tracked_records` when
        it receives the corresponding record.
        """
        consumer, self.has_reader = await self.consumer("reader"), True

        async def read() -> None:
            async for record in consumer:
                if tracked := self.tracked_records.get(
                    (record.value or b"").decode(errors="replace")
                ):
                    tracked.is_read = True

        self._spawn(read())

    async def start_load(self, partition_count: int) -> Load:
        """Start a workload that writes a few records per second with acks=all and consumes them in
        a group.

        The records go to the partitions in round-robin order.
        """
        load = self.load = Load()
        producer = await self.producer("all", request_timeout_ms=6000, delivery_timeout_ms=30_000)
        consumer = await self.consumer("reader", "readers", auto_commit_ms=500)

        async def deliver(number: int) -> None:
            load.waiting += 1
            try:
                value = b'{"order": %d}' % number
                await producer.send(self._topic, value, partition=number % partition_count)
                load.acknowledged += 1
            except ClientError:
                load.failed += 1
            load.waiting -= 1

        async def write() -> None:
            for number in count():
                self._spawn(deliver(number))
                await asyncio.sleep(_LOAD_INTERVAL_S)

        async def read() -> None:
            while consumer.failure is None:
                try:
                    async for _ in consumer:
                        load.read += 1
                # Errors are expected during faults, and the stalled count shows them.
                except ClientError:
                    await asyncio.sleep(1)

        self._spawn(write())
        self._spawn(read())
        return load

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def close(self) -> None:
        """Close the failure demonstration's producers and consumers, and delete their consumer
        groups. Raises ClientError if a group cannot be deleted.
        """
        await self._open.aclose()
        admin = await self._session.admin()
        for group in self.groups:
            try:
                await admin.delete_group(group)
            except BrokerError as error:
                if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
                    raise

    def _spawn(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = self._session.scope.spawn(work, "client of a scene")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task
