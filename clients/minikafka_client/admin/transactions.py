"""Transactions, for the admin client: which there are, and ending one that nobody else will."""

from collections.abc import Iterable
from typing import NamedTuple

from minikafka.protocol.messages import describe_transactions, list_transactions
from minikafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from minikafka_client.admin.calls import AdminCalls, check
from minikafka_client.coordinator import Coordinator, CoordinatorType
from minikafka_client.fetched import TopicPartition


class TransactionListing(NamedTuple):
    """A transactional id as its coordinator lists it."""

    transactional_id: str
    coordinator_id: int
    producer_id: int
    state: str


class TransactionDescription(NamedTuple):
    """A transactional id; the start is -1 without a transaction."""

    transactional_id: str
    coordinator_id: int
    state: str
    producer_id: int
    producer_epoch: int
    timeout_ms: int
    start_time_ms: int
    partitions: list[TopicPartition]


class TransactionAdmin(AdminCalls):
    """Part of `Admin`. Each call raises BrokerError, Timeout."""

    async def list_transactions(
        self,
        *,
        states: Iterable[str] = (),
        producer_ids: Iterable[int] = (),
        running_longer_than_ms: int | None = None,
        id_pattern: str | None = None,
        node_id: int | None = None,
        timeout_ms: float | None = None,
    ) -> list[TransactionListing]:
        """The transactional ids of all brokers, or of one, that pass every filter given; a pattern
        is one of RE2, for the whole id.
        """
        deadline = self._deadline(timeout_ms)
        cluster = self._cluster
        await cluster.refresh([], cluster.remaining(deadline))
        request = list_transactions.ListTransactionsRequest(
            state_filters=list(states),
            producer_id_filters=list(producer_ids),
            duration_filter=-1 if running_longer_than_ms is None else running_longer_than_ms,
            transactional_id_pattern=id_pattern,
        )
        found: list[TransactionListing] = []
        for node in list(cluster.nodes) if node_id is None else [node_id]:

            def read(
                answer: list_transactions.ListTransactionsResponse, node: int = node
            ) -> list[TransactionListing]:
                check(answer.error_code, "ListTransactions")
                return [
                    TransactionListing(
                        each.transactional_id, node, each.producer_id, each.transaction_state
                    )
                    for each in answer.transaction_states
                ]

            response = list_transactions.ListTransactionsResponse
            found += await self._ask(request, response, read, deadline, node=node)
        return sorted(found)

    async def describe_transaction(
        self, transactional_id: str, *, timeout_ms: float | None = None
    ) -> TransactionDescription:
        """One transactional id, from its coordinator."""
        deadline = self._deadline(timeout_ms)
        return await self._cluster.retry(
            lambda: self._describe_transaction(transactional_id, deadline), deadline
        )

    async def _describe_transaction(
        self, transactional_id: str, deadline: float
    ) -> TransactionDescription:
        coordinator = Coordinator(self._cluster, transactional_id, CoordinatorType.TRANSACTION)
        node_id = await coordinator.node_id(deadline)
        answer = await self._cluster.ask(
            node_id,
            describe_transactions.DescribeTransactionsRequest(transactional_ids=[transactional_id]),
            describe_transactions.DescribeTransactionsResponse,
            deadline,
        )
        (found,) = answer.transaction_states
        coordinator.check(found.error_code)
        return TransactionDescription(
            transactional_id,
            node_id,
            found.transaction_state,
            found.producer_id,
            found.producer_epoch,
            found.transaction_timeout_ms,
            found.transaction_start_time_ms,
            [TopicPartition(topic.topic, p) for topic in found.topics for p in topic.partitions],
        )

    async def abort_transaction(
        self,
        place: tuple[str, int],
        *,
        producer_id: int,
        producer_epoch: int,
        coordinator_epoch: int = 0,
        timeout_ms: float | None = None,
    ) -> None:
        """End a producer's transaction in one partition, whatever its coordinator knows of it.

        Only for one that hangs: of a live transaction this would leave a part.
        """
        topic, partition = place
        marker = WritableTxnMarker(
            producer_id=producer_id,
            producer_epoch=producer_epoch,
            coordinator_epoch=coordinator_epoch,
            transaction_result=False,
            topics=[WritableTxnMarkerTopic(name=topic, partition_indexes=[partition])],
        )

        def read(answer: WriteTxnMarkersResponse) -> None:
            for each in answer.markers:
                for result in each.topics:
                    for written in result.partitions:
                        check(written.error_code, f"{topic}-{partition}")

        await self._ask(
            WriteTxnMarkersRequest(markers=[marker]),
            WriteTxnMarkersResponse,
            read,
            self._deadline(timeout_ms),
            leader_of=TopicPartition(*place),
        )
