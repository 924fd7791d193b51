"""Handlers of ListOffsets (key 2, v1-11) and OffsetForLeaderEpoch (key 23, v2-4).

ListOffsets v2 adds the isolation level, v4 leader epochs (KIP-320) and v7 the offset of the largest
timestamp (KIP-734). v8, v9 and v11 add the earliest local, latest tiered (KIP-405) and earliest
pending upload offsets. This broker has no tiered storage, so the earliest local offset is the log
start offset and the other two do not exist.

OffsetForLeaderEpoch (KIP-101, KIP-320) returns the end offset of a leader epoch. A client or
follower uses it to detect and truncate records that the leader does not have.
"""

from functools import partial
from typing import NamedTuple

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)
from minikafka.protocol.messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition,
    OffsetForLeaderTopicResult,
)
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles, per_item
from minikafka.server.log.reading.lookups import RecordPosition
from minikafka.server.replication.fetch.fetched_partitions import CONSUMER, DEBUGGING
from minikafka.server.replication.partition import Partition
from minikafka.server.security.authorizer.permissions import Permission

READ_UNCOMMITTED, READ_COMMITTED = 0, 1

LATEST = -1
EARLIEST = -2
MAX_TIMESTAMP = -3
EARLIEST_LOCAL = -4
LATEST_TIERED = -5
EARLIEST_PENDING_UPLOAD = -6
# The first API version that supports each special timestamp.
_VERSION_OF_SPECIAL = {
    LATEST: 1,
    EARLIEST: 1,
    MAX_TIMESTAMP: 7,
    EARLIEST_LOCAL: 8,
    LATEST_TIERED: 9,
    EARLIEST_PENDING_UPLOAD: 11,
}
_NEVER = 32767
_VERSION_OF_EPOCHS = 4
_VERSION_OF_OFFSET_NOT_AVAILABLE = 5


class Found(NamedTuple):
    """The result of an offset lookup. If no record matches, the result is `NOTHING`, not an
    error.
    """

    offset: int
    timestamp: int
    leader_epoch: int


NOTHING = Found(-1, -1, -1)


def refuse_list_offsets(
    context: RequestContext, request: ListOffsetsRequest, error: KafkaError
) -> ListOffsetsResponse:
    """Build a ListOffsets response that reports `error` for every requested partition."""
    return ListOffsetsResponse(
        topics=[
            ListOffsetsTopicResponse(
                name=topic.name,
                partitions=[_failed_offset(wanted, error) for wanted in topic.partitions],
            )
            for topic in request.topics
        ]
    )


@handles(ApiKey.LIST_OFFSETS, refusal=refuse_list_offsets, checks=[Permission.DESCRIBE_TOPIC])
def list_offsets(
    context: RequestContext, request: ListOffsetsRequest
) -> Steps[ListOffsetsResponse]:
    """Look up an offset in each requested partition.

    The request gives either a timestamp or a special value, such as "latest". A partition that is
    requested more than once gets a single result with INVALID_REQUEST.
    """
    if request.isolation_level not in (READ_UNCOMMITTED, READ_COMMITTED):
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    topics: dict[str, dict[int, ListOffsetsPartition]] = {}
    repeated: set[tuple[str, int]] = set()
    for topic in request.topics:
        for wanted in topic.partitions:
            partitions = topics.setdefault(topic.name, {})
            if wanted.partition_index in partitions:
                repeated.add((topic.name, wanted.partition_index))
            partitions[wanted.partition_index] = wanted

    response = ListOffsetsResponse()
    for name, partitions in topics.items():
        answers: list[ListOffsetsPartitionResponse] = []
        denial = context.caller.denial(Permission.DESCRIBE_TOPIC, name)
        for wanted in partitions.values():
            try:
                answer = denial or (yield from _offset(context, request, name, wanted, repeated))
            except KafkaError as error:
                answer = error.detached()
            answers.append(
                _failed_offset(wanted, answer) if isinstance(answer, KafkaError) else answer
            )
            yield
        response.topics.append(ListOffsetsTopicResponse(name=name, partitions=answers))
    return response


def _offset(
    context: RequestContext,
    request: ListOffsetsRequest,
    topic: str,
    wanted: ListOffsetsPartition,
    repeated: set[tuple[str, int]],
) -> Steps[ListOffsetsPartitionResponse]:
    """Look up the offset that a ListOffsets request asks for in one partition.

    Raises INVALID_REQUEST for a duplicate partition, UNSUPPORTED_VERSION for an unknown special
    timestamp, and OFFSET_NOT_AVAILABLE (LEADER_NOT_AVAILABLE before v5) while a new leader's high
    watermark lags. Errors from the partition lookup and the leader epoch check are passed on.
    """
    if (topic, wanted.partition_index) in repeated:
        raise KafkaError(ErrorCode.INVALID_REQUEST)
    timestamp = wanted.timestamp
    if timestamp < 0 and context.version < _VERSION_OF_SPECIAL.get(timestamp, _NEVER):
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)
    partition = _replica(context, request, topic, wanted)
    entry = None
    if timestamp >= 0 or timestamp == MAX_TIMESTAMP:
        entry = yield from _search_by_time(context, partition, timestamp)
        # The leader may have changed during the search.
        partition = _replica(context, request, topic, wanted)
    try:
        found = _find(context, request, partition, timestamp, entry)
    except OSError as error:
        raise _storage_error(context, partition, error) from error
    return ListOffsetsPartitionResponse(
        partition_index=wanted.partition_index,
        timestamp=found.timestamp,
        offset=found.offset,
        leader_epoch=found.leader_epoch if context.version >= _VERSION_OF_EPOCHS else -1,
    )


def _search_by_time(
    context: RequestContext, partition: Partition, timestamp: int
) -> Steps[RecordPosition | None]:
    try:
        return (yield from partition.log.search_by_time(timestamp if timestamp >= 0 else None))
    except KafkaError as error:
        raise context.services.replicas.repairs.error_for_client(partition, error) from None
    except OSError as error:
        raise _storage_error(context, partition, error) from error


def _storage_error(context: RequestContext, partition: Partition, error: OSError) -> KafkaError:
    context.services.replicas.storage_failed(partition, error)
    return KafkaError(ErrorCode.KAFKA_STORAGE_ERROR)


def _replica(
    context: RequestContext, request: ListOffsetsRequest, topic: str, wanted: ListOffsetsPartition
) -> Partition:
    partition = context.services.replicas.partition(topic, wanted.partition_index)
    if request.replica_id == DEBUGGING:
        partition.check_epoch(wanted.current_leader_epoch)
    else:
        partition.check_leader(wanted.current_leader_epoch)
    return partition


def _find(
    context: RequestContext,
    request: ListOffsetsRequest,
    partition: Partition,
    timestamp: int,
    entry: RecordPosition | None,
) -> Found:
    """Return the offset to report. `entry` is the result of the search by time, if any."""
    log = partition.log
    if timestamp in (EARLIEST, EARLIEST_LOCAL):
        return Found(log.log_start_offset, -1, _epoch_of_log_start(partition))
    if timestamp in (LATEST_TIERED, EARLIEST_PENDING_UPLOAD):
        return NOTHING
    end = _readable_end(request, partition)
    lags = request.replica_id == CONSUMER and partition.high_watermark_lags
    if timestamp == LATEST:
        if lags:
            raise _not_available(context.version)
        return Found(end, -1, partition.leader_epoch)
    if entry is not None and entry[0] < end:
        return Found(*entry)
    if lags:
        raise _not_available(context.version)
    return NOTHING


def _readable_end(request: ListOffsetsRequest, partition: Partition) -> int:
    if request.replica_id != CONSUMER:
        return partition.log.log_end_offset
    if request.isolation_level == READ_COMMITTED:
        return partition.last_stable_offset()
    return partition.high_watermark


def _not_available(version: int) -> KafkaError:
    if version >= _VERSION_OF_OFFSET_NOT_AVAILABLE:
        return KafkaError(ErrorCode.OFFSET_NOT_AVAILABLE)
    return KafkaError(ErrorCode.LEADER_NOT_AVAILABLE)


def _epoch_of_log_start(partition: Partition) -> int:
    log = partition.log
    if log.log_start_offset == log.log_end_offset:
        return partition.leader_epoch  # The log is empty, and the next record will have this epoch.
    return log.leader_epochs.at(log.log_start_offset)


def _failed_offset(wanted: ListOffsetsPartition, error: KafkaError) -> ListOffsetsPartitionResponse:
    return ListOffsetsPartitionResponse(
        partition_index=wanted.partition_index, error_code=int(error.code)
    )


def refuse_epochs(
    context: RequestContext, request: OffsetForLeaderEpochRequest, error: KafkaError
) -> OffsetForLeaderEpochResponse:
    """Build an OffsetForLeaderEpoch response that reports `error` for every requested partition."""
    return OffsetForLeaderEpochResponse(
        topics=[
            OffsetForLeaderTopicResult(
                topic=topic.topic,
                partitions=[_failed_epoch(wanted, error) for wanted in topic.partitions],
            )
            for topic in request.topics
        ]
    )


@handles(
    ApiKey.OFFSET_FOR_LEADER_EPOCH,
    refusal=refuse_epochs,
    checks=[Permission.CLUSTER_ACTION, Permission.DESCRIBE_TOPIC],
)
def offset_for_leader_epoch(
    context: RequestContext, request: OffsetForLeaderEpochRequest
) -> OffsetForLeaderEpochResponse:
    """Return the end offset of each requested epoch in the leader's log."""

    return OffsetForLeaderEpochResponse(
        topics=[
            OffsetForLeaderTopicResult(
                topic=topic.topic,
                partitions=per_item(
                    topic.partitions, partial(_end_of_epoch, context, topic.topic), _failed_epoch
                ),
            )
            for topic in request.topics
        ]
    )


def _end_of_epoch(
    context: RequestContext, topic: str, wanted: OffsetForLeaderPartition
) -> EpochEndOffset:
    """Return the end offset of one leader epoch. See `PartitionLog.end_offset_for_epoch`.

    Raises TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER,
    FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH.
    """
    caller = context.caller
    if not caller.may(Permission.CLUSTER_ACTION):
        caller.require(Permission.DESCRIBE_TOPIC, topic)
    partition = context.services.replicas.leader(
        topic, wanted.partition, wanted.current_leader_epoch
    )
    if wanted.leader_epoch == partition.leader_epoch:
        epoch, end = wanted.leader_epoch, partition.log.log_end_offset
    else:
        epoch, end = partition.log.end_offset_for_epoch(wanted.leader_epoch)
    return EpochEndOffset(partition=wanted.partition, leader_epoch=epoch, end_offset=end)


def _failed_epoch(wanted: OffsetForLeaderPartition, error: KafkaError) -> EpochEndOffset:
    return EpochEndOffset(partition=wanted.partition, error_code=int(error.code))
