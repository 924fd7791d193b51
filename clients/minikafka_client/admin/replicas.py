"""What single brokers have and believe, for the admin client: metadata, and the ends of logs."""

from collections.abc import Iterable
from enum import Enum
from functools import partial

from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka_client.admin.calls import AdminCalls
from minikafka_client.admin.types import TopicDescription
from minikafka_client.cluster.metadata import Metadata
from minikafka_client.fetched import TopicPartition, by_topic
from minikafka_client.offsets import EARLIEST, LATEST


class LogMark(Enum):
    """A place in a replica's log, as (replica id, isolation level, timestamp) of ListOffsets.

    The replica id -2 is that of a debugging tool, which followers answer too. The other two marks
    are told by the leader alone.
    """

    LOG_START = (-2, 0, EARLIEST)
    LAST_STABLE = (-1, 1, LATEST)
    HIGH_WATERMARK = (-1, 0, LATEST)
    LOG_END = (-2, 0, LATEST)


class ReplicaAdmin(AdminCalls):
    """Part of `Admin`. Each call raises BrokerError, Timeout."""

    async def describe_topics_at(
        self, node_id: int, *, timeout_ms: float | None = None
    ) -> dict[str, TopicDescription]:
        """All topics as this broker has them, even if another is known to have later news."""

        def read(answer: MetadataResponse) -> dict[str, TopicDescription]:
            alone = Metadata()
            alone.update(answer, now=0)
            return {
                name: TopicDescription(name, topic.topic_id, topic.is_internal, topic.partitions)
                for name, topic in sorted(alone.topics.items())
                if not topic.error_code
            }

        request = MetadataRequest(topics=None, allow_auto_topic_creation=False)
        deadline = self._deadline(timeout_ms)
        return await self._ask(request, MetadataResponse, read, deadline, node=node_id)

    async def list_replica_offsets(
        self,
        node_id: int,
        places: Iterable[tuple[str, int]],
        mark: LogMark = LogMark.LOG_END,
        *,
        timeout_ms: float | None = None,
    ) -> dict[TopicPartition, int]:
        """A mark of this broker's replicas; those for which it does not tell it are left out."""
        replica_id, isolation_level, timestamp = mark.value
        wanted = partial(ListOffsetsPartition, timestamp=timestamp)
        request = ListOffsetsRequest(
            replica_id=replica_id,
            isolation_level=isolation_level,
            topics=[
                ListOffsetsTopic(name=name, partitions=[wanted(partition_index=n) for n in numbers])
                for name, numbers in by_topic(places).items()
            ],
        )

        def read(answer: ListOffsetsResponse) -> dict[TopicPartition, int]:
            return {
                TopicPartition(topic.name, each.partition_index): each.offset
                for topic in answer.topics
                for each in topic.partitions
                if not each.error_code
            }

        deadline = self._deadline(timeout_ms)
        return await self._ask(request, ListOffsetsResponse, read, deadline, node=node_id)
