"""A transactional producer that supports both versions of the transaction protocol.

With version 1 (KIP-98), the producer adds each partition to its transaction before writing to it,
and keeps its epoch. With version 2 (KIP-890), the leaders add the partitions, and each EndTxn bumps
the epoch.
"""

from collections.abc import Sequence
from typing import Final

from minikafka.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from minikafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka.records.builder import build_batch
from minikafka.runtime.clock import WallClock
from minikafka.sim.transactions.client import REQUEST_TIMEOUT_S, Call, ProtocolClient, Route
from minikafka.sim.transactions.consumer import GroupMember

# Brokers recognize the transaction protocol version from these API versions.
_PRODUCE: Final = {1: 11, 2: 12}
_TXN_OFFSET_COMMIT: Final = {1: 4, 2: 5}
_END_TXN: Final = {1: 4, 2: 5}

_Record = tuple[bytes | None, bytes, Sequence[tuple[str, bytes]]]


class TransactionalProducer:
    """A transactional producer that tracks its id, epoch and sequence numbers.

    Its async methods raise `KafkaError` if a request fails. The `prepare_*` methods return a
    request without sending it, so that the caller can send the request late or twice.
    """

    def __init__(
        self, client: ProtocolClient, transactional_id: str, version: int, timeout_ms: int
    ) -> None:
        self.transactional_id = transactional_id
        self.version = version
        self.producer_id = self.epoch = -1
        self._client = client
        self._timeout_ms = timeout_ms
        self._coordinator = Route(TRANSACTION_STATE_TOPIC, transactional_id)
        self._sequences: dict[Route, int] = {}
        self._added: set[Route] = set()

    async def initialize(self, *, resume: bool = False) -> None:
        """Obtain a new producer epoch.

        With `resume`, the request fails if another producer has taken over the transactional id
        (KIP-360).
        """
        request = InitProducerIdRequest(
            transactional_id=self.transactional_id,
            transaction_timeout_ms=self._timeout_ms,
            producer_id=self.producer_id if resume else -1,
            producer_epoch=self.epoch if resume else -1,
        )
        response = await self._client.call(Call(self._coordinator, request, 5))
        self._enter_epoch(response.producer_id, response.producer_epoch)

    async def prepare_produce(self, topic: str, index: int, *values: str) -> Call:
        """Build a Produce request for one batch of records without keys."""
        return await self.prepare_batch(
            topic, index, [(None, each.encode(), ()) for each in values]
        )

    async def prepare_batch(self, topic: str, index: int, records: Sequence[_Record]) -> Call:
        """Build a Produce request for one batch of (key, value, headers).

        With transaction protocol version 1, first add the partition to the transaction.
        """
        route = Route(topic, index)
        if self.version == 1 and route not in self._added:
            await self._add_partition(topic, index)
            self._added.add(route)
        sequence = self._sequences.get(route, 0)
        self._sequences[route] = sequence + len(records)
        batch = build_batch(
            [(WallClock().now_ms(), *record) for record in records],
            producer_id=self.producer_id,
            producer_epoch=self.epoch,
            base_sequence=sequence,
            transactional=True,
        )
        data = PartitionProduceData(index=index, records=batch)
        request = ProduceRequest(
            transactional_id=self.transactional_id,
            acks=-1,
            timeout_ms=int(REQUEST_TIMEOUT_S * 1000),
            topic_data=[TopicProduceData(name=topic, partition_data=[data])],
        )
        return Call(
            route,
            request,
            _PRODUCE[self.version],
            lambda response: response.responses[0].partition_responses[0].error_code,
        )

    async def prepare_offset_commit(
        self, member: GroupMember, index: int, offset: int, metadata: str
    ) -> Call:
        """Build a TxnOffsetCommit request on behalf of the consumer group member `member`
        (KIP-447).

        With transaction protocol version 1, first add the member's group to the transaction.
        """
        if self.version == 1:
            addition = AddOffsetsToTxnRequest(
                transactional_id=self.transactional_id,
                producer_id=self.producer_id,
                producer_epoch=self.epoch,
                group_id=member.group_id,
            )
            await self._client.call(Call(self._coordinator, addition, 4))
        partition = TxnOffsetCommitRequestPartition(
            partition_index=index, committed_offset=offset, committed_metadata=metadata
        )
        request = TxnOffsetCommitRequest(
            transactional_id=self.transactional_id,
            group_id=member.group_id,
            producer_id=self.producer_id,
            producer_epoch=self.epoch,
            generation_id_or_member_epoch=member.epoch,
            member_id=member.member_id,
            group_instance_id=member.instance_id,
            topics=[TxnOffsetCommitRequestTopic(name=member.topic, partitions=[partition])],
        )
        return Call(
            Route(CONSUMER_OFFSETS_TOPIC, member.group_id),
            request,
            _TXN_OFFSET_COMMIT[self.version],
            lambda response: response.topics[0].partitions[0].error_code,
        )

    def prepare_end(self, *, commit: bool) -> Call:
        """Build the EndTxn request for the open transaction."""
        request = EndTxnRequest(
            transactional_id=self.transactional_id,
            producer_id=self.producer_id,
            producer_epoch=self.epoch,
            committed=commit,
        )
        return Call(self._coordinator, request, _END_TXN[self.version])

    async def end(self, *, commit: bool) -> None:
        """Commit or abort the open transaction."""
        response = await self._client.call(self.prepare_end(commit=commit))
        self._added.clear()
        if self.version == 2:
            self._enter_epoch(response.producer_id, response.producer_epoch)

    async def _add_partition(self, topic: str, index: int) -> None:
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self.transactional_id,
            v3_and_below_producer_id=self.producer_id,
            v3_and_below_producer_epoch=self.epoch,
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=[index])],
        )
        await self._client.call(Call(self._coordinator, request, 3, _error_of_addition))

    def _enter_epoch(self, producer_id: int, epoch: int) -> None:
        self.producer_id, self.epoch = producer_id, epoch
        self._sequences.clear()
        self._added.clear()


def _error_of_addition(response: AddPartitionsToTxnResponse) -> int:
    return response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
