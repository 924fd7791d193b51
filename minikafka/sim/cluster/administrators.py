"""Clients that change topics, partitions, replicas and leaders while faults are injected."""

import asyncio
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka.sim.cluster.clients import API_TIMEOUT_MS, Application
from minikafka.sim.cluster.metadata_checker import MetadataChecker
from minikafka_client import Admin, NewTopic
from minikafka_client.errors import BrokerError
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import LATEST

_CANCELLED: Final = 0.3
_EXPECTED: Final = (
    ErrorCode.NO_REASSIGNMENT_IN_PROGRESS,
    ErrorCode.INVALID_REPLICA_ASSIGNMENT,
    ErrorCode.TOPIC_ALREADY_EXISTS,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.INVALID_PARTITIONS,
    ErrorCode.INVALID_REPLICATION_FACTOR,
    ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
    ErrorCode.ELECTION_NOT_NEEDED,
    ErrorCode.OFFSET_OUT_OF_RANGE,
)


class Creator(Application):
    """A simulated admin client that creates the topics which the other clients use, and then
    exits.
    """

    async def _run_once(self) -> None:
        async with Admin(
            self._bootstrap, api_timeout_ms=API_TIMEOUT_MS, request_timeout_ms=API_TIMEOUT_MS / 2
        ) as admin:
            for plan in self._parameters.topics:
                if plan.name not in await admin.list_topics():
                    replicas, configs = plan.replication_factor, plan.configs()
                    topic = NewTopic(plan.name, plan.partitions, replicas, configs)
                    await admin.create_topic(topic)
                    self._history.created(plan.name)
        self.stop()


class Administrator(Application):
    """A client that sends random admin requests until `stop` is called."""

    def __init__(self, *args: object, metadata: MetadataChecker) -> None:
        super().__init__(*args)  # type: ignore[arg-type]  # Application's arguments
        self._metadata = metadata
        self._topic_count = 0

    async def _run_once(self) -> None:
        async with Admin(
            self._bootstrap, api_timeout_ms=API_TIMEOUT_MS, request_timeout_ms=API_TIMEOUT_MS / 2
        ) as admin:
            while self.has_more_to_do:
                await asyncio.sleep(0.1 + 2 * self._random())
                try:
                    await self._send_random_request(admin)
                except BrokerError as error:
                    if error.code not in _EXPECTED and not error.retriable:
                        message = f"an admin request failed unexpectedly: {error}"
                        self._findings.violate("valid admin requests succeed", message)

    async def _send_random_request(self, admin: Admin) -> None:
        draw = self._random()
        if self._parameters.destructive_admins and draw < 0.2:
            await self._delete_records(admin)
        elif draw < 0.4:
            await self._create_and_delete(admin)
        elif draw < 0.7:
            await self._reassign(admin)
        else:
            await admin.elect_leaders(None)

    async def _create_and_delete(self, admin: Admin) -> None:
        self._topic_count += 1
        name = f"brief-{self.name}-{self._topic_count}"
        before = max(self._metadata.leaders, default=0)
        await admin.create_topic(NewTopic(name, 2, configs={"segment.index.bytes": "80"}))
        if max(self._metadata.leaders, default=0) > before:
            self._findings.reach("controller failed over while a topic was created")
        self._history.created(name)
        if self._random() < 0.5:
            await admin.create_partitions(name, 4)
            self._findings.reach("partitions added")
        await admin.delete_topic(name)

    async def _delete_records(self, admin: Admin) -> None:
        """Delete the records of a random partition up to a random offset."""
        topic = self._any_topic()
        topic_partition = TopicPartition(topic.name, int(self._random() * topic.partitions))
        found = await admin.list_offsets({topic_partition: LATEST})
        before = int(self._random() * (found[topic_partition].offset + 1))
        self._history.delete((topic_partition.topic, topic_partition.partition), before)
        await admin.delete_records({topic_partition: before})
        self._findings.reach("records deleted")

    async def _reassign(self, admin: Admin) -> None:
        """Send a request that reassigns a random partition to randomly chosen brokers.

        If `destructive_admins` is set, the request sometimes cancels the partition's reassignment
        instead. Nothing is sent if the chosen topic does not exist yet.
        """
        topic = self._any_topic()
        known = self._metadata.image.topics.get(topic.name)
        brokers = list(self._metadata.image.brokers)
        if known is None:
            return
        start = int(self._random() * len(brokers))
        rotated = [*brokers[start:], *brokers[:start]][: topic.replication_factor]
        index = int(self._random() * len(known.partitions))
        cancelled = self._parameters.destructive_admins and self._random() < _CANCELLED
        replicas = None if cancelled else rotated
        await admin.alter_partition_reassignments({TopicPartition(topic.name, index): replicas})
