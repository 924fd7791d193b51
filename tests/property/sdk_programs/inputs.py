"""Writes a program's input, changes its topics, and accounts for every record.

Each record's value is a unique number, and its key is that number's last digit.
"""

import asyncio
from collections import Counter, defaultdict
from contextlib import suppress

from minikafka_client import BrokerError, Producer, TopicPartition

FEATURES = {
    "blocked": "The application blocks its event loop while a topic is recreated.",
    "grow": "Topics get more partitions.",
    "recreate": "Topics are deleted and created again.",
    "retention": "The oldest records are deleted.",
}
TOPICS = ("a", "b")
ABORTED = b"0"


def key_of(value):
    return value[-1:]


def deserialize(value):
    if int(value) % 11 == 3:
        raise ValueError("this record is unreadable")
    return value


class Inputs:
    """The input topics. `finished` counts how often the program has finished each value."""

    def __init__(self, program):
        self._program = program
        self.partition_counts = {}
        self.finished = Counter()
        self.deleted = set()
        self._topic_ids = {}
        self._deleted_ids = set()
        self._logs = defaultdict(dict)  # (topic id, partition) -> offset -> value
        self._places = {}  # value -> (topic id, partition, offset)

    def finish(self, value):
        self._program.check(value != ABORTED, "an aborted record was returned")
        self.finished[value] += 1

    def unfinished(self):
        return self._unfinished(self._places)

    def unfinished_below(self, topic_id, partition, offset):
        log = self._logs[topic_id, partition]
        return self._unfinished(value for at, value in log.items() if at < offset)

    def unfinished_before(self, value):
        """Return the unfinished values that precede `value` in its partition."""
        return self.unfinished_below(*self._places[value]) if value in self._places else []

    def _unfinished(self, values):
        return [each for each in values if each not in self.finished and each not in self.deleted]

    def is_deletion_spreading(self):
        """Return whether a serving broker still has a deleted topic in its metadata."""
        return any(
            topic.topic_id in self._deleted_ids
            for node in self._program.simulation._cluster.nodes.values()
            if node.is_serving
            for topic in node.broker._server._services.image.topics.values()
        )

    async def create(self, topic):
        program = self._program
        await program.create_topic(topic, program.pick(1, 2, 3))
        while topic not in self._topic_ids:
            await asyncio.sleep(0.01)
            with suppress(BrokerError):  # This broker does not know the topic yet.
                found = await program.admin.describe_topic(topic)
                if found.topic_id not in self._deleted_ids:
                    self._topic_ids[topic] = found.topic_id
                    self.partition_counts[topic] = len(found.partitions)

    async def feed(self, on_recreated):
        """Write records and change the topics, until the program becomes calm.

        `on_recreated(topic)` is awaited while the new topic is still empty.
        """
        program = self._program
        async with Producer(program.bootstrap) as producer:
            async for _ in program.steps(25):
                topic = program.pick(TOPICS[0], *TOPICS)
                partition = program.random.randrange(self.partition_counts[topic])
                await self._write(producer, topic, partition)
                if program.maybe("aborted", 0.15):
                    await self._write_aborted(topic, partition)
                elif program.maybe("retention", 0.1):
                    await self._delete_oldest(topic, partition)
                elif program.maybe("grow", 0.08):
                    program.note(f"topic {topic} grows")
                    self.partition_counts[topic] += 1
                    await program.grow_topic(topic, self.partition_counts[topic])
                    await self._wait_until_grown(producer, topic)
                elif program.maybe("recreate", 0.1):
                    await self._recreate(topic)
                    await on_recreated(topic)
                    await producer.partitions(topic)

    async def _wait_until_grown(self, producer, topic):
        """Wait for the new partitions, which a broker that has just restarted may not know yet."""
        count = self.partition_counts[topic]
        while len(await producer.partitions(topic)) < count:  # noqa: ASYNC110  # Virtual time.
            await asyncio.sleep(0.1)

    async def _write(self, producer, topic, partition):
        program, topic_id = self._program, self._topic_ids[topic]
        values = [b"%d" % next(program.numbers) for _ in range(program.pick(1, 2, 5, 12))]
        sends = [producer.send(topic, v, key=key_of(v), partition=partition) for v in values]
        for value, send in zip(values, sends, strict=True):
            offset = (await send).offset
            self._logs[topic_id, partition][offset] = value
            self._places[value] = topic_id, partition, offset
        program.note(f"{topic}-{partition} gets {values}, up to offset {offset}")

    async def _write_aborted(self, topic, partition):
        async with Producer(self._program.bootstrap, transactional_id="aborter") as producer:
            await producer.begin_transaction()
            await producer.send(topic, ABORTED, partition=partition)
            await producer.abort_transaction()

    async def _delete_oldest(self, topic, partition):
        log = self._logs[self._topic_ids[topic], partition]
        end = self._program.pick(*log) + 1
        self._program.note(f"{topic}-{partition} loses its records below offset {end}")
        self.deleted.update(value for offset, value in log.items() if offset < end)
        await self._program.admin.delete_records({TopicPartition(topic, partition): end})

    async def _recreate(self, topic):
        self._program.note(f"topic {topic} is recreated")
        self._deleted_ids.add(topic_id := self._topic_ids.pop(topic))
        for partition in range(self.partition_counts[topic]):
            self.deleted.update(self._logs[topic_id, partition].values())
        await asyncio.sleep(0.002)  # The program begins to handle the latest records.
        with self._program.maybe_blocked():
            await self._program.delete_topic(topic_id)
            await asyncio.sleep(self._program.pick(0, 0.3))
            await self.create(topic)
