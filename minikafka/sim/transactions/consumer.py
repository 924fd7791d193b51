"""The consumer side of the protocol: KIP-848 group membership, OffsetFetch and Fetch."""

from typing import Final, NamedTuple

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    TopicPartitions,
)
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    PartitionData,
)
from minikafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.records.batch import walk
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.sim.transactions.client import Call, ProtocolClient, Route

_JOIN: Final = 0
_LEAVE: Final = -1
_LEAVE_STATIC: Final = -2


class GroupMember:
    """A consumer group member that subscribes to one topic. `owned` lists its partition indexes.

    The member revokes partitions as soon as the coordinator requests it, and reports the revocation
    in its next heartbeat.
    """

    def __init__(
        self,
        client: ProtocolClient,
        group_id: str,
        topic: str,
        member_id: str,
        *,
        instance_id: str | None = None,
        assignor: str | None = None,
        rebalance_timeout_ms: int = 300_000,
    ) -> None:
        self.group_id = group_id
        self.topic = topic
        self.member_id = member_id
        self.instance_id = instance_id
        self.epoch = _JOIN
        self.owned: list[int] = []
        self._client = client
        self._assignor = assignor
        self._rebalance_timeout_ms = rebalance_timeout_ms
        self._assignment: list[TopicPartitions] = []

    async def heartbeat(self) -> None:
        """Send a heartbeat, which joins the group if necessary.

        Raises `KafkaError` on failure. The member has then lost its partitions, and its next
        heartbeat joins the group again.
        """
        try:
            response = await self._client.call(self._heartbeat(self.epoch))
        except KafkaError:
            self._adopt(_JOIN, [])
            raise
        self._adopt(response.member_epoch, response.assignment.topic_partitions)

    async def leave(self) -> None:
        """Leave the group. Raises `KafkaError` if the request fails.

        If the member is static, the coordinator keeps its partitions reserved for it.
        """
        self._adopt(_JOIN, [])
        await self._client.call(self._heartbeat(_LEAVE_STATIC if self.instance_id else _LEAVE))

    def _adopt(self, epoch: int, assignment: list[TopicPartitions]) -> None:
        self.epoch, self._assignment = epoch, assignment
        self.owned = [index for topic in assignment for index in topic.partitions]

    def _heartbeat(self, epoch: int) -> Call:
        """Build a heartbeat with all fields set, so that it can be retried and gets a full
        response.
        """
        request = ConsumerGroupHeartbeatRequest(
            group_id=self.group_id,
            member_id=self.member_id,
            member_epoch=epoch,
            instance_id=self.instance_id,
            rebalance_timeout_ms=self._rebalance_timeout_ms,
            subscribed_topic_names=[self.topic],
            server_assignor=self._assignor,
            topic_partitions=self._assignment,
        )
        return Call(Route(CONSUMER_OFFSETS_TOPIC, self.group_id), request, 1)


async def fetch_offset(client: ProtocolClient, group_id: str, topic: str, index: int) -> int:
    """Return the group's committed offset for a partition, or 0 if it has none.

    The call waits until no open transaction has a pending offset for the partition (KIP-447).
    """
    topics = [OffsetFetchRequestTopics(name=topic, partition_indexes=[index])]
    group = OffsetFetchRequestGroup(group_id=group_id, topics=topics)
    request = OffsetFetchRequest(groups=[group], require_stable=True)
    response: OffsetFetchResponse = await client.call(
        Call(Route(CONSUMER_OFFSETS_TOPIC, group_id), request, 9, _error_of_offset_fetch)
    )
    return max(0, response.groups[0].topics[0].partitions[0].committed_offset)


def _error_of_offset_fetch(response: OffsetFetchResponse) -> int:
    (group,) = response.groups
    return group.error_code or group.topics[0].partitions[0].error_code


class Fetched(NamedTuple):
    """The records that an application receives from one Fetch.

    `values` is keyed by offset, and `next_offset` is the offset at which the next fetch starts.
    """

    values: dict[int, str]
    next_offset: int
    response: PartitionData


async def fetch(
    client: ProtocolClient,
    topic: str,
    index: int,
    offset: int,
    *,
    read_committed: bool = True,
    max_bytes: int = 1 << 20,
) -> Fetched:
    """Fetch records from the partition leader without waiting for new records to arrive.

    Raises `KafkaError` if the fetch fails.
    """
    partition = FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=max_bytes)
    request = FetchRequest(
        isolation_level=int(read_committed),
        topics=[FetchTopic(topic=topic, partitions=[partition])],
    )
    response = await client.call(
        Call(
            Route(topic, index),
            request,
            12,
            lambda response: response.responses[0].partitions[0].error_code,
        )
    )
    return _without_aborted(response.responses[0].partitions[0], offset)


def _without_aborted(data: PartitionData, offset: int) -> Fetched:
    """Decode the fetched records, leaving out the records of aborted transactions."""
    aborted = sorted(
        (each.first_offset, each.producer_id) for each in data.aborted_transactions or ()
    )
    aborting: set[int] = set()
    values: dict[int, str] = {}
    records = data.records or b""
    assert isinstance(records, bytes | bytearray | memoryview), (
        "a decoded response must hold its records as bytes"
    )
    for position, header in walk(records):
        while aborted and aborted[0][0] <= header.last_offset:
            aborting.add(aborted.pop(0)[1])
        if header.is_control:
            aborting.discard(header.producer_id)
        elif header.producer_id not in aborting:
            for record in decode_batch(
                records[position : position + header.size_bytes], STORED_LIMITS
            ):
                values[record.offset] = (record.value or b"").decode()
        offset = header.next_offset
    return Fetched(values, offset, data)
