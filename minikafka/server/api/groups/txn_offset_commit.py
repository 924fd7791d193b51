"""Handler of TxnOffsetCommit (key 28, v0-6), which adds a group's offsets to a transaction.

The offsets are not visible until the transaction commits. v3 identifies the consumer (KIP-447), and
v4 adds TRANSACTION_ABORTABLE. In v5 the broker adds the group's offsets partition to the
transaction (KIP-890), which older clients do with AddOffsetsToTxn. v6 identifies topics by id
(KIP-1319).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.api.groups.refused_partitions import (
    PartlyRefusedResponse,
    take_refused_partitions,
    take_unknown_topic_ids,
)
from minikafka.server.coordinators.group.offsets import transactional_commits
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.replication.transaction_verifier import TransactionSupportedOperation
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.protocol.types import TopicPartition
    from minikafka.server.coordinators.decision import CurrentTime, Decision
    from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
    from minikafka.server.replication.partition import Partition

_OPERATIONS = {
    4: TransactionSupportedOperation.GENERIC_ERROR_SUPPORTED,
    5: TransactionSupportedOperation.ADD_PARTITION,
    6: TransactionSupportedOperation.ADD_PARTITION,
}
_TOPIC_IDS_SINCE = 6


def refuse_commit(
    context: RequestContext, request: TxnOffsetCommitRequest, error: KafkaError
) -> TxnOffsetCommitResponse:
    """Build a TxnOffsetCommit response that reports `error` for every partition."""
    return TxnOffsetCommitResponse(topics=[_refused(topic, error.code) for topic in request.topics])


def _refused(topic: TxnOffsetCommitRequestTopic, code: ErrorCode) -> TxnOffsetCommitResponseTopic:
    return TxnOffsetCommitResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        partitions=[
            TxnOffsetCommitResponsePartition(
                partition_index=partition.partition_index, error_code=int(code)
            )
            for partition in topic.partitions
        ],
    )


@handles(
    ApiKey.TXN_OFFSET_COMMIT,
    refusal=refuse_commit,
    needs=[Permission.WRITE_TRANSACTIONAL_ID, Permission.READ_GROUP],
    checks=[Permission.READ_TOPIC],
)
def txn_offset_commit(
    context: RequestContext, request: TxnOffsetCommitRequest
) -> TxnOffsetCommitResponse | None:
    """Add offsets to a transaction. Unknown and unauthorized partitions fail individually.

    Raises INVALID_GROUP_ID or NOT_COORDINATOR.
    """
    if not request.group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
    has_ids = context.version >= _TOPIC_IDS_SINCE
    refused = take_unknown_topic_ids(context, request.topics, _refused) if has_ids else []
    refused += take_refused_partitions(context, request.topics, _refused)
    if not request.topics:
        return TxnOffsetCommitResponse(topics=refused)
    services = context.services
    index = services.groups.partition_for(request.group_id)
    if index is None:
        raise KafkaError(ErrorCode.NOT_COORDINATOR)
    try:
        partition = services.replicas.leader(CONSUMER_OFFSETS_TOPIC, index)
    except KafkaError as error:  # This broker may not have become the leader yet.
        raise KafkaError(ErrorCode.NOT_COORDINATOR) from error
    pending = PartlyRefusedResponse(context, request, refuse_commit, refused)
    _verify_and_stage(context, request, partition, pending)
    return None


def _verify_and_stage(
    context: RequestContext,
    request: TxnOffsetCommitRequest,
    partition: Partition,
    pending: PartlyRefusedResponse,
) -> None:
    """Write the offsets of a TxnOffsetCommit request to the group's partition of
    `__consumer_offsets`.

    Unless that partition is already known to be part of the transaction, first ask the transaction
    coordinator to verify or add it, as for a Produce request.
    """
    services = context.services
    producer = request.producer_id, request.producer_epoch
    operation = _OPERATIONS.get(context.version, TransactionSupportedOperation.DEFAULT_ERROR)
    guard = partition.log.producers.verification_guard(
        *producer,
        sequence=0,
        supports_epoch_bump=operation is TransactionSupportedOperation.ADD_PARTITION,
        wall_ms=services.wall_clock.now_ms(),
    )

    def stage(groups: GroupCoordinatorShard, decision: Decision, now: CurrentTime) -> None:
        # Offsets written after the transaction's marker would start a hanging transaction.
        partition.log.producers.check_guard(*producer, guard)
        partition.log.producers.check_unbroken(*producer)
        transactional_commits.commit(groups.state, request, context.version, pending, decision, now)

    def on_verified(errors: dict[TopicPartition, KafkaError]) -> None:
        if errors:
            pending.fail(_for_client(*errors.values()))
        else:
            services.groups.write(request.group_id, pending, stage)

    if guard is None:
        on_verified({})
        return
    partitions = [(partition.topic, partition.index)]
    services.transaction_managers.verifier.add_or_verify(
        request.transactional_id, *producer, partitions, operation, on_verified
    )


def _for_client(error: KafkaError) -> KafkaError:
    """Convert an error from transaction verification into the error for a TxnOffsetCommit client.

    NOT_ENOUGH_REPLICAS, which is meant for Produce, becomes COORDINATOR_LOAD_IN_PROGRESS. Other
    errors are unchanged.
    """
    if error.code is ErrorCode.NOT_ENOUGH_REPLICAS:
        return KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    return error
