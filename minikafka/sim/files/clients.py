"""The clients of the `files` workload: a producer, a slow consumer and an operator."""

import asyncio
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Final, TypeVar

from minikafka.channel.channel import Channel
from minikafka.channel.connector import NODE_SOFTWARE, connect
from minikafka.channel.errors import ChannelError
from minikafka.protocol.messages import alter_replica_log_dirs as log_dirs
from minikafka.protocol.messages import fetch
from minikafka.protocol.types import Buffer
from minikafka.records.batch import has_valid_crc, walk
from minikafka.sim.cluster.clients import API_TIMEOUT_MS
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.node import PORT
from minikafka_client import Admin, NewTopic, Producer
from minikafka_client.errors import ClientError
from minikafka_client.fetched import TopicPartition

COMPACTED, TRIMMED, BRIEF = "compacted", "trimmed", "brief"
PARTITIONS: Final = 3
READS_ARE_INTACT: Final = "a response never contains wrong bytes"

_RESERVED: Final = "con.events"
"""A topic whose directories Windows refuses, because `con` is the name of a device."""
_CONFIGS: Final = {
    COMPACTED: {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"},
    TRIMMED: {"retention.bytes": "300000"},
    BRIEF: {},
}
# segment.bytes cannot be below 1 MiB, so a small index is used to roll segments early.
_SMALL_SEGMENTS: Final = {"segment.index.bytes": "48", "index.interval.bytes": "1"}
_VALUE_BYTES: Final = 40_000
"""Values are large, so that a response does not fit into the network's buffers."""
_KEYS: Final = 12
_TIMEOUT_S: Final = 10.0

Item = TypeVar("Item")


class _SlowChannel(Channel):
    def stop_reading_for(self, duration_s: float) -> None:
        self._transport.pause_reading()
        asyncio.get_running_loop().call_later(duration_s, self._transport.resume_reading)


class Client:
    """The base class of clients that repeat one step until they are stopped."""

    pause_s = 0.1

    def __init__(self, cluster: SimCluster, name: str) -> None:
        self.name = name
        self.is_stopped = False
        self._cluster = cluster
        self._random = cluster.loop.stream(f"client {name}").random

    async def run(self) -> None:
        while not self.is_stopped:
            # Requests fail while a node is down. The checks at the end show whether harm was done.
            with suppress(ClientError, ChannelError):
                await self._step()
            await asyncio.sleep(0.001 + self.pause_s * self._random())

    async def _step(self) -> None:
        raise NotImplementedError

    def _any(self, items: Sequence[Item]) -> Item:
        return items[int(self._random() * len(items))]

    async def _connect(self, broker_id: int) -> _SlowChannel:
        address = self._cluster.nodes[broker_id].machine.name, PORT
        channel = _SlowChannel(address, self.name)
        await connect(lambda: channel, address, _TIMEOUT_S, NODE_SOFTWARE, None)
        return channel


class Writer(Client):
    """A producer that writes increasing numbers as values. `latest` maps each key in the compacted
    topic to its last acknowledged number.
    """

    def __init__(self, cluster: SimCluster, name: str) -> None:
        super().__init__(cluster, name)
        self.latest: dict[int, int] = {}
        self.acknowledged = self._count = 0

    async def _step(self) -> None:
        async with Producer(
            self._cluster.bootstrap, delivery_timeout_ms=1_500, request_timeout_ms=1_000
        ) as producer:
            while not self.is_stopped:
                self._count += 1
                topic, key = self._any(list(_CONFIGS)), int(self._random() * _KEYS)
                if topic in self._cluster.metadata.image.topics:
                    value = (b"%d %d " % (key, self._count)).ljust(_VALUE_BYTES, b".")
                    await producer.send(topic, value, key=b"%d" % key, partition=key % PARTITIONS)
                    self.acknowledged += 1
                    if topic == COMPACTED:
                        self.latest[key] = self._count
                await asyncio.sleep(0.001 + 0.05 * self._random())


class SlowReader(Client):
    """A consumer that fetches the oldest records of a broker's partitions, and waits before it
    reads the response.

    The broker must then keep the oldest segments open just when retention and compaction want to
    remove them.
    """

    async def _step(self) -> None:
        broker_id = self._any(list(self._cluster.metadata.image.brokers))
        with closing(await self._connect(broker_id)) as channel:
            request = fetch.FetchRequest(topics=self._oldest_offsets(broker_id))
            channel.stop_reading_for(2 * self._random())
            response = await channel.call_version(request, fetch.FetchResponse, 12, _TIMEOUT_S)
        for topic in response.responses:
            for partition in topic.partitions:
                if isinstance(records := partition.records, bytes | memoryview):
                    self._check(f"{topic.topic}-{partition.partition_index}", records)

    def _oldest_offsets(self, broker_id: int) -> list[fetch.FetchTopic]:
        broker, topics = self._cluster.nodes[broker_id].broker, []
        for replica in partitions_of(broker) if broker is not None else ():
            wanted = fetch.FetchPartition(
                partition=replica.index,
                fetch_offset=replica.log.log_start_offset,
                partition_max_bytes=1 << 20,
            )
            topics.append(fetch.FetchTopic(topic=replica.topic, partitions=[wanted]))
        return topics

    def _check(self, name: str, records: Buffer) -> None:
        for position, header in walk(records):
            is_intact = has_valid_crc(records[position : position + header.size_bytes])
            message = f"the batch at offset {header.base_offset} of {name} is corrupt"
            self._cluster.findings.require(is_intact, READS_ARE_INTACT, message)
            self._cluster.findings.reach("slow read completed")


class Operator(Client):
    """An admin client that deletes and creates topics, and moves replicas between brokers and
    between log directories.
    """

    pause_s = 0.6

    async def create_topics(self) -> None:
        while not _CONFIGS.keys() <= self._cluster.metadata.image.topics.keys():
            for name in _CONFIGS:
                with suppress(ClientError):
                    await self._create(name)

    async def _step(self) -> None:
        await self._any((self._toggle_topic, self._reassign, self._move))()

    def _admin(self) -> Admin:
        return Admin(self._cluster.bootstrap, api_timeout_ms=API_TIMEOUT_MS)

    async def _create(self, name: str) -> None:
        delay_ms = self._any(("0", "500", "3000"))
        configs = {**_CONFIGS.get(name, {}), **_SMALL_SEGMENTS, "file.delete.delay.ms": delay_ms}
        async with self._admin() as admin:
            await admin.create_topic(NewTopic(name, PARTITIONS, configs=configs))

    async def _toggle_topic(self) -> None:
        name = self._any((BRIEF, BRIEF, BRIEF, _RESERVED))
        if name not in self._cluster.metadata.image.topics:
            await self._create(name)
            return
        async with self._admin() as admin:
            await admin.delete_topic(name)
        self._cluster.findings.reach("topic deleted")

    async def _reassign(self) -> None:
        brokers = list(self._cluster.metadata.image.brokers)
        start = int(self._random() * len(brokers))
        replicas = [*brokers[start:], *brokers[:start]][:2]
        partition = TopicPartition(self._any(list(_CONFIGS)), int(self._random() * PARTITIONS))
        async with self._admin() as admin:
            await admin.alter_partition_reassignments({partition: replicas})

    async def _move(self) -> None:
        broker_id = self._any(list(self._cluster.metadata.image.brokers))
        topic = log_dirs.AlterReplicaLogDirTopic(
            name=self._any(list(_CONFIGS)), partitions=list(range(PARTITIONS))
        )
        path = self._any(self._cluster.nodes[broker_id].log_dirs)
        request = log_dirs.AlterReplicaLogDirsRequest(
            dirs=[log_dirs.AlterReplicaLogDir(path=path, topics=[topic])]
        )
        with closing(await self._connect(broker_id)) as channel:
            await channel.call(request, log_dirs.AlterReplicaLogDirsResponse, _TIMEOUT_S)
