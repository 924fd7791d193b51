"""Simulated client applications that use the SDK and report their results to `ClientHistory`.

Each application runs on a separate machine. After an error, the application restarts without
finding out whether the failed request took effect. After `stop` is called, the application exits as
soon as it has done the minimum amount of work that its class requires.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka.sim.cluster.client_history import ClientHistory, RecordPosition
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.parameters import ClusterParameters, TopicPlan
from minikafka.sim.cluster.topologies import rack_of
from minikafka_client import Consumer, Producer
from minikafka_client.cluster import Cluster
from minikafka_client.config import ClientConfig, parse_bootstrap
from minikafka_client.errors import BrokerError, ClientError, NotConnected
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import LATEST, FoundOffset, ask_leaders

_RETRY_DELAY_S: Final = 0.3
_IDLE_S: Final = 1.5
_BURST: Final = 8
_RECORDS_MAX: Final = 400
API_TIMEOUT_MS: Final = 4_000


class Application:
    """The base class of clients that run until `stop` is called and restart after errors."""

    def __init__(
        self,
        name: str,
        bootstrap: str,
        parameters: ClusterParameters,
        history: ClientHistory,
        findings: Findings,
        random: Callable[[], float],
    ) -> None:
        self.name = name
        self._bootstrap = bootstrap
        self._parameters = parameters
        self._history = history
        self._findings = findings
        self._random = random
        self._stopped = False

    def stop(self) -> None:
        """Ask the simulated client to exit as soon as it has done the minimum work that its class
        requires.
        """
        self._stopped = True

    @property
    def has_more_to_do(self) -> bool:
        return not self._stopped

    async def run(self) -> None:
        while self.has_more_to_do:
            try:
                await self._run_once()
            except ClientError as error:
                self._on_error(error)
                await asyncio.sleep(_RETRY_DELAY_S)

    async def _run_once(self) -> None:
        raise NotImplementedError

    def _on_error(self, error: ClientError) -> None:
        if isinstance(error, BrokerError) and error.code == ErrorCode.OFFSET_NOT_AVAILABLE:
            self._findings.reach("offset not available")

    def _any_topic(self) -> TopicPlan:
        return self._parameters.topics[int(self._random() * len(self._parameters.topics))]


class Writer(Application):
    """An idempotent producer that sends unique values with acks=all."""

    idempotent = True

    def __init__(self, *args: object) -> None:
        super().__init__(*args)  # type: ignore[arg-type]  # Application's arguments
        self._incarnations = 0
        self._written = 0

    @property
    def has_more_to_do(self) -> bool:
        """Whether the producer must send more records.

        After `stop` is called, the producer continues until it has written `parameters.records`
        records in total.
        """
        return self._written < (self._parameters.records if self._stopped else _RECORDS_MAX)

    async def _run_once(self) -> None:
        self._incarnations += 1
        async with Producer(
            self._bootstrap,
            acks="all" if self.idempotent else 1,
            delivery_timeout_ms=2 * API_TIMEOUT_MS,
            request_timeout_ms=API_TIMEOUT_MS / 2,
            close_timeout_ms=API_TIMEOUT_MS,
            metadata_max_age_ms=2_000,
        ) as producer:
            while self.has_more_to_do:
                if not await self._burst(producer):
                    return
                await asyncio.sleep(max(0.001, self._pause_s()))

    def _pause_s(self) -> float:
        longest_s, busy_at_s = self._parameters.pause_s, self._parameters.busy_at_s
        pause_s = longest_s * self._random()
        if busy_at_s is None or self._stopped:
            return pause_s
        now_s = asyncio.get_running_loop().time()
        ahead = [at_s - now_s - pause_s for at_s in busy_at_s if at_s + longest_s / 2 > now_s]
        return max(pause_s, min([_IDLE_S, *ahead]))

    async def _burst(self, producer: Producer) -> bool:
        """Produce a random number of records to random partitions, and return whether all of them
        were acknowledged.
        """
        deliveries = []
        for _ in range(1 + int(self._random() * _BURST)):
            topic = self._any_topic()
            target = (topic.name, int(self._random() * topic.partitions))
            value = self._next_value()
            name = f"{self.name}/{self._incarnations}"
            self._history.send(value, name, target, idempotent=self.idempotent)
            deliveries.append((value, producer.send(target[0], value, partition=target[1])))
        failed = False
        for value, delivery in deliveries:
            try:
                metadata = await delivery
            except ClientError as error:
                failed = True
                self._on_error(error)
            else:
                position = RecordPosition(metadata.topic, metadata.partition, metadata.offset)
                self._history.acknowledge(value, position)
        return not failed

    def _next_value(self) -> bytes:
        self._written += 1
        name = b"%s-%d " % (self.name.encode(), self._written)
        return name.ljust(int(self._random() * self._parameters.value_bytes), b".")


class AcksOneWriter(Writer):
    """A producer that sends unique values with acks=1 and without idempotence."""

    idempotent = False


class Reader(Application):
    """A simulated consumer that repeatedly reads all of the workload's topics from the beginning.

    If the brokers have racks, the consumer sets `client.rack`, so that it may fetch from followers.
    """

    async def _run_once(self) -> None:
        topics = [topic.name for topic in self._parameters.topics]
        rack = rack_of(int(self._random() * 100)) if self._parameters.racks else None
        async with Consumer(
            self._bootstrap,
            *topics,
            start="earliest",
            isolation_level="read_uncommitted",
            client_rack=rack,
            metadata_max_age_ms=300_000 if rack is None else 2_000,
            api_timeout_ms=API_TIMEOUT_MS,
            request_timeout_ms=API_TIMEOUT_MS / 2,
        ) as consumer:
            until = asyncio.get_running_loop().time() + 1 + 10 * self._random()
            while self.has_more_to_do and asyncio.get_running_loop().time() < until:
                batch = await consumer.next_batch(timeout_ms=500)
                for record in batch.records() if batch is not None else ():
                    position = RecordPosition(record.topic, record.partition, record.offset)
                    self._history.record_read(position, record.value or b"")


class Member(Application):
    """A consumer group member that commits the offsets of the records it has read."""

    def __init__(self, *args: object, group: str) -> None:
        super().__init__(*args)  # type: ignore[arg-type]  # Application's arguments
        self._group = group

    @property
    def has_more_to_do(self) -> bool:
        """Whether the member must keep consuming.

        After `stop`, the member continues until the group has committed an offset, unless all
        acknowledged records may have been lost or deleted.
        """
        return not self._stopped or not (self._history.offsets or self._history.all_may_be_gone)

    async def _run_once(self) -> None:
        topics = [topic.name for topic in self._parameters.topics]
        async with Consumer(
            self._bootstrap,
            *topics,
            group=self._group,
            start="earliest",
            isolation_level="read_uncommitted",
            auto_commit_ms=None,
            session_timeout_ms=1_000 + int(5_000 * self._random()),
            heartbeat_interval_ms=300,
            rebalance_timeout_ms=4_000,
            api_timeout_ms=API_TIMEOUT_MS,
            request_timeout_ms=API_TIMEOUT_MS / 2,
        ) as consumer:
            self._findings.reach("group rebalanced")
            until = asyncio.get_running_loop().time() + 2 + 10 * self._random()
            while self.has_more_to_do and asyncio.get_running_loop().time() < until:
                await self._consume(consumer)

    async def _consume(self, consumer: Consumer) -> None:
        batch = await consumer.next_batch(timeout_ms=500)
        offsets: dict[TopicPartition, int] = {}
        for record in batch.records() if batch is not None else ():
            position = RecordPosition(record.topic, record.partition, record.offset)
            self._history.record_read(position, record.value or b"")
            offsets[TopicPartition(record.topic, record.partition)] = record.offset + 1
        if self._stopped and batch is None:
            # All records have been read. The last commits may have succeeded without a response, so
            # the member repeats them.
            offsets = {each: await consumer.position(each) for each in consumer.assignment}
        if offsets:
            await consumer.commit(offsets)
            for (topic, partition), offset in offsets.items():
                self._history.commit(self._group, (topic, partition), offset)


class Poller(Application):
    """A client that repeatedly requests the log end offsets with ListOffsets."""

    async def _run_once(self) -> None:
        config = ClientConfig(
            parse_bootstrap(self._bootstrap),
            api_timeout_ms=API_TIMEOUT_MS,
            request_timeout_ms=API_TIMEOUT_MS / 2,
        )
        cluster = Cluster(config)
        try:
            await cluster.start(config.connect_timeout_s)
            while self.has_more_to_do:
                await self._list_offsets(cluster)
                await asyncio.sleep(0.02 + 0.3 * self._random())
        finally:
            await cluster.close()

    async def _list_offsets(self, cluster: Cluster) -> None:
        topic = self._any_topic()
        partitions = [TopicPartition(topic.name, number) for number in range(topic.partitions)]
        before = {
            topic_partition: self._history.ends(topic_partition) for topic_partition in partitions
        }
        found: dict[TopicPartition, FoundOffset] = {}
        try:
            await ask_leaders(
                cluster, dict.fromkeys(partitions, LATEST), found, cluster.deadline(), 0
            )
        except (NotConnected, BrokerError) as error:
            self._on_error(error)
            await cluster.refresh([topic.name], API_TIMEOUT_MS / 1000)
        for topic_partition, answer in found.items():
            self._history.check_log_end(
                topic_partition, answer.leader_epoch, answer.offset, before[topic_partition]
            )
