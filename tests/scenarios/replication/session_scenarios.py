"""Scenarios in which a fetch session must read a partition again, although no notification follows.

`tests/mutants` uses them to detect a session that skips a partition with new records.
"""

from harness.brokers.replicated import TOPIC, World
from scenarios.replication.replication_scenarios import start_cluster, wait_until_caught_up

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.records.batch import walk
from minikafka.sim.inode import FileNode

SKIPPED = "the session has skipped a partition with new records"


class SessionConsumer:
    """A consumer of broker 1 that names a partition only when its fetch offset has changed.

    `errors` has the error code of each partition in the last response.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._session_id = self._epoch = 0
        self.errors: dict[int, int] = {}

    async def fetch(self, offsets: dict[int, int], max_bytes: int = 1 << 20) -> dict[int, int]:
        """Send the changed `offsets`, and return the next offset of each partition with records."""
        wanted = [
            FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=1 << 20)
            for index, offset in offsets.items()
        ]
        request = FetchRequest(
            max_wait_ms=500,
            min_bytes=1,
            max_bytes=max_bytes,
            session_id=self._session_id,
            session_epoch=self._epoch,
            topics=[
                FetchTopic(topic_id=self._world.image.topics[TOPIC].topic_id, partitions=wanted)
            ],
        )
        response = await self._world.call(1, request, FetchResponse)
        assert response.session_id
        self._session_id, self._epoch = response.session_id, self._epoch + 1
        answers = [answer for topic in response.responses for answer in topic.partitions]
        self.errors = {answer.partition_index: answer.error_code for answer in answers}
        return {
            answer.partition_index: header.next_offset
            for answer in answers
            for _, header in walk(answer.records)
        }


async def records_that_did_not_fit_come_in_the_next_response(world: World) -> None:
    await world.nodes[1].start()
    world.create(1, partitions=2)
    await wait_until_caught_up(world, 2)
    consumer = SessionConsumer(world)
    assert await consumer.fetch({0: 0, 1: 0}) == {}
    for index in (0, 1):
        await world.produce(1, bytes(1000), index=index)
    assert await consumer.fetch({}, max_bytes=1500) == {0: 1}
    assert await consumer.fetch({0: 1}, max_bytes=1500) == {1: 1}, SKIPPED


async def cold_records_come_when_they_are_loaded(world: World) -> None:
    await start_cluster(world, 1)
    for value in (b"a", b"b"):
        await world.produce(1, value)
    consumer = SessionConsumer(world)
    assert await consumer.fetch({0: 0}, max_bytes=1) == {0: 1}
    disk = world.nodes[1].disk
    for node in disk.names.walk():
        if isinstance(node, FileNode):
            disk.cache.evict(node)
    assert await consumer.fetch({0: 1}) == {0: 2}, SKIPPED


async def idle_partition_reports_that_a_later_read_took_it_offline(world: World) -> None:
    await world.nodes[1].start()
    world.create(1, partitions=2)
    await wait_until_caught_up(world, 2)
    await world.produce(1, b"a", index=1)
    world.nodes[1].disk.fail("pread", f"/data/{TOPIC}-1/")
    consumer = SessionConsumer(world)
    await consumer.fetch({0: 0, 1: 0})
    assert consumer.errors == {0: ErrorCode.NONE, 1: ErrorCode.KAFKA_STORAGE_ERROR}
    await consumer.fetch({})
    assert consumer.errors == dict.fromkeys((0, 1), ErrorCode.KAFKA_STORAGE_ERROR)


SCENARIOS = [
    records_that_did_not_fit_come_in_the_next_response,
    cold_records_come_when_they_are_loaded,
    idle_partition_reports_that_a_later_read_took_it_offline,
]
