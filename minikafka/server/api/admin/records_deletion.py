"""DeleteRecords (key 21, v0-2; KIP-107): removes the beginning of a partition.

The log start offset moves forward; what lies below it can no longer be read, and its segments go
with the next retention check. Offset -1 stands for the high watermark.

Followers learn of it when they fetch, and say so with their next fetch. The answer waits for those
whose brokers are alive: what it calls deleted, none of them would serve as the next leader. Each
replica has its log start in the checkpoint by then, so that no crash brings the records back.
"""

from __future__ import annotations

import logging

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
    DeleteRecordsTopicResult,
)
from minikafka.server.broker_services.node_services import BrokerServices
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import error_response, handles, per_item
from minikafka.server.metadata.topic_names import INTERNAL_TOPICS
from minikafka.server.replication.leader.follower_state import low_watermark
from minikafka.server.replication.partition import Partition
from minikafka.server.security.authorizer.rights import Right

logger = logging.getLogger("minikafka.changes")

_NO_OFFSET = -1

Wait = tuple[Partition, int, DeleteRecordsPartitionResult]
"""A partition, the offset below which no replica may have anything, and the answer then."""


def refuse_deletion(
    context: RequestContext, request: DeleteRecordsRequest, error: KafkaError
) -> DeleteRecordsResponse:
    """The error at every partition asked for."""
    return DeleteRecordsResponse(
        topics=[
            DeleteRecordsTopicResult(
                name=topic.name,
                partitions=[_failed(wanted, error) for wanted in topic.partitions],
            )
            for topic in request.topics
        ]
    )


@handles(ApiKey.DELETE_RECORDS, refusal=refuse_deletion, checks=[Right.DELETE_TOPIC])
async def delete_records(
    context: RequestContext, request: DeleteRecordsRequest
) -> DeleteRecordsResponse | None:
    """Move the log start of each partition; of several offsets for one the last counts."""
    replicas = context.services.replicas
    deleted: list[Wait] = []

    def delete(topic: DeleteRecordsTopic) -> DeleteRecordsTopicResult:
        return DeleteRecordsTopicResult(
            name=topic.name,
            partitions=per_item(
                {p.partition_index: p for p in topic.partitions}.values(),
                lambda wanted: _delete(context, topic.name, wanted, deleted),
                _failed,
            ),
        )

    response = DeleteRecordsResponse(topics=[delete(topic) for topic in request.topics])
    for partition, _, done in deleted:
        try:
            await replicas.log_manager.keep_log_starts([partition])
        except OSError as error:
            replicas.storage_failed(partition, error)
            done.error_code = int(ErrorCode.KAFKA_STORAGE_ERROR)
            done.low_watermark = _NO_OFFSET
    waits = [wait for wait in deleted if not wait[2].error_code]
    pending = PendingDeletion(context, request, response, waits)
    if pending.is_complete():
        return response
    pending.park()
    return None


def _delete(
    context: RequestContext, topic: str, wanted: DeleteRecordsPartition, deleted: list[Wait]
) -> DeleteRecordsPartitionResult:
    """Raises `KafkaError`: 1, 3, 6, 17 internal topic, 29, 44 when records are only compacted."""
    context.caller.require(Right.DELETE_TOPIC, topic)
    if topic in INTERNAL_TOPICS:
        raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION)
    services = context.services
    partition = services.replicas.leader(topic, wanted.partition_index)
    if partition.log.settings.cleanup_policy == frozenset({"compact"}):
        raise KafkaError(ErrorCode.POLICY_VIOLATION)
    required_offset = partition.high_watermark if wanted.offset == -1 else wanted.offset
    start_offset = partition.log.log_start_offset
    try:
        end_offset = partition.delete_records(wanted.offset)
    except OSError as error:
        services.replicas.storage_failed(partition, error)
        raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR) from error
    if end_offset > start_offset:
        line = "%s: offsets %d to %d are deleted; by %s (DeleteRecords)"
        logger.info(line, partition.name, start_offset, end_offset - 1, context.who)
    services.purgatory.changed(partition)
    if partition.followers:
        services.replicas.follower_fetch_waits.expire_now(partition)
    done = DeleteRecordsPartitionResult(partition_index=wanted.partition_index)
    deleted.append((partition, required_offset, done))
    return done


def _low_watermark(services: BrokerServices, partition: Partition) -> int:
    brokers = services.image.brokers

    def is_alive(broker_id: int) -> bool:
        broker = brokers.get(broker_id)
        return broker is not None and not broker.fenced

    followers = partition.followers.values()
    return low_watermark(partition.log.log_start_offset, followers, is_alive)


class PendingDeletion:
    """A request that waits until every live replica has given up what it deletes."""

    __slots__ = ("context", "request", "response", "waits")

    def __init__(
        self,
        context: RequestContext,
        request: DeleteRecordsRequest,
        response: DeleteRecordsResponse,
        waits: list[Wait],
    ) -> None:
        self.context = context
        self.request = request
        self.response = response
        self.waits = waits

    def park(self) -> None:
        """Wait for every partition, at most as long as the request says."""
        for partition, _, _ in self.waits:
            partition.waiting_deletions[self] = None
        self.context.services.purgatory.park(self, self.request.timeout_ms)
        self.context.exchange.when_closed(self._leave)

    def is_complete(self) -> bool:
        """Look at those it waits for; whether that was the last one."""
        still = []
        for wait in self.waits:
            partition, required_offset, done = wait
            if not partition.is_leader:
                done.error_code = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)
                done.low_watermark = _NO_OFFSET
            else:
                done.low_watermark = _low_watermark(self.context.services, partition)
                if done.low_watermark < required_offset:
                    still.append(wait)
                    continue
            partition.waiting_deletions.pop(self, None)
        self.waits = still
        return not still

    def try_complete(self) -> None:
        """A follower has moved, or the leader has gone: answer if that was the last one."""
        if self.is_complete():
            self._leave()
            self.context.send_response(self.response)

    def expire(self) -> None:
        """The timeout is over: the leader's log start has moved, and the others will follow."""
        for _, _, done in self.waits:
            done.error_code = int(ErrorCode.REQUEST_TIMED_OUT)
        self._leave()
        self.context.send_response(self.response)

    def fail(self, error: KafkaError) -> None:
        """Trying again has failed: a fault of ours."""
        self._leave()
        response = error_response(self.context, self.request, refuse_deletion, error)
        assert response is not None, "a deletion is always answered"
        self.context.send_response(response)

    def _leave(self) -> None:
        for partition, _, _ in self.waits:
            partition.waiting_deletions.pop(self, None)
        self.context.services.purgatory.release(self)


def _failed(wanted: DeleteRecordsPartition, error: KafkaError) -> DeleteRecordsPartitionResult:
    return DeleteRecordsPartitionResult(
        partition_index=wanted.partition_index,
        low_watermark=_NO_OFFSET,
        error_code=int(error.code),
    )
