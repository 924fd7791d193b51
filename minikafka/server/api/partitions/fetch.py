"""Handler of Fetch (key 1, v4-18), which returns record batches from partition logs.

Changes by version:

- v5: log start offset
- v7: fetch sessions (KIP-227)
- v9: the client's leader epoch (KIP-320)
- v10: zstd
- v11: rack (KIP-392)
- v12: last fetched epoch and divergence (KIP-595)
- v13: topic ids (KIP-516)
- v15: replica state
- v16: node endpoints (KIP-951)
- v17, v18: fields for the metadata quorum

This module only translates requests and responses. `replication.reading` decides which records are
readable, and `replication.delayed_fetch` waits until there are enough. A response refers to byte
ranges of segment files, and no batch is decoded.
"""

from __future__ import annotations

from minikafka.protocol.apis import VERSION_OF_TOPIC_IDS, ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.fetch import (
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
)
from minikafka.server.api.partitions.leader_hints import add_leader_hints
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.dispatch.throttling import MeteredContext
from minikafka.server.replication.delayed_fetch import UNRESOLVED, DelayedFetch, FetchResults
from minikafka.server.replication.fetch_metadata import FINAL_EPOCH, INITIAL_EPOCH
from minikafka.server.replication.fetched_partitions import (
    CONSUMER,
    FetchedPartitions,
    PartitionFetch,
)
from minikafka.server.replication.partition import NO_EPOCH
from minikafka.server.replication.reading import FetchParams, PartitionRead
from minikafka.server.security.authorizer.permissions import Permission

READ_UNCOMMITTED = 0
READ_COMMITTED = 1
_SESSION_ERRORS = (
    ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
    ErrorCode.INVALID_FETCH_SESSION_EPOCH,
    ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR,
)
_VERSION_OF_LEADER_HINTS = 16


def refuse_fetch(
    context: RequestContext, request: FetchRequest, error: KafkaError
) -> FetchResponse:
    """Build a Fetch response that reports `error` at the top level (since v7).

    Versions that use topic names also report the error for each partition, unless it is a fetch
    session error.
    """
    results: FetchResults = []
    if error.code not in _SESSION_ERRORS and context.version < VERSION_OF_TOPIC_IDS:
        results = _at_every_partition(request, error)
    response = _response(context, FetchedPartitions(), results)
    response.error_code = int(error.code)
    return response


def _at_every_partition(request: FetchRequest, error: KafkaError) -> FetchResults:
    return [
        (PartitionFetch(topic, wanted), error)
        for topic in request.topics
        for wanted in topic.partitions
    ]


@handles(
    ApiKey.FETCH, refusal=refuse_fetch, checks=[Permission.READ_TOPIC, Permission.CLUSTER_ACTION]
)
def fetch(context: RequestContext, request: FetchRequest) -> FetchResponse | None:
    """Handle Fetch by reading records from the requested partitions. The response is sent when
    there is enough data or the request's maximum wait time has passed.
    """
    services, params = context.services, _params(context, request)
    if services.authorizer is not None:
        # A consumer's READ permission is checked later, when each partition is looked up.
        params.caller = context.caller
        if params.replica_id != CONSUMER and params.caller.denial(Permission.CLUSTER_ACTION):
            return _refuse_replica(context, request)
        services.fetch_sessions.guard(request, params.caller, params.replica_id)
    partitions, is_incremental = services.fetch_sessions.partitions_of(
        request, params, context.version >= VERSION_OF_TOPIC_IDS, context.now_ms()
    )

    def complete(results: FetchResults | KafkaError) -> None:
        if isinstance(results, KafkaError):
            context.send_response(refuse_fetch(context, request, results))
        elif isinstance(context, MeteredContext) and not context.may_send(_size_bytes(results)):
            context.send_response(_throttled_response(context, partitions, results, is_incremental))
        else:
            context.send_response(_response(context, partitions, results))

    delayed = DelayedFetch(
        services.reader, services.purgatory, partitions, params, complete, is_incremental
    )
    if delayed.start():
        context.exchange.when_closed(delayed.cancel)
    return None


def _refuse_replica(context: RequestContext, request: FetchRequest) -> FetchResponse:
    """Reject a follower fetch from a client that lacks the CLUSTER_ACTION permission.

    As in Kafka, every partition reports TOPIC_AUTHORIZATION_FAILED. No session is created, because
    it could evict a consumer's session. An incremental fetch raises FETCH_SESSION_ID_NOT_FOUND, so
    that the client sends its full list of partitions again.
    """
    if request.session_epoch not in (INITIAL_EPOCH, FINAL_EPOCH):
        raise KafkaError(ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
    results = _at_every_partition(request, KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    return _response(context, FetchedPartitions(), results)


def _params(context: RequestContext, request: FetchRequest) -> FetchParams:
    """Extract the parameters of a fetch that apply to all of its partitions.

    As in Kafka, an unknown isolation level raises UNKNOWN_SERVER_ERROR.
    """
    if request.isolation_level not in (READ_UNCOMMITTED, READ_COMMITTED):
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    replica_id, broker_epoch = max(request.replica_id, CONSUMER), NO_EPOCH
    state = request.replica_state  # Since v15 a follower identifies itself in this field.
    if state is not None:
        broker_epoch = state.replica_epoch
        replica_id = state.replica_id if state.replica_id >= 0 else replica_id
    max_bytes = min(request.max_bytes, context.services.settings.fetch_max_bytes)
    if isinstance(context, MeteredContext):
        max_bytes = context.fetch_max_bytes(max_bytes)
    return FetchParams(
        context.version,
        request.max_wait_ms,
        min(request.min_bytes, max_bytes),  # KIP-541
        max_bytes,
        replica_id,
        broker_epoch,
        request.isolation_level == READ_COMMITTED,
        request.rack_id,
    )


def _size_bytes(results: FetchResults) -> int:
    return sum(read.size for _, read in results if isinstance(read, PartitionRead))


def _throttled_response(
    context: RequestContext, partitions: FetchedPartitions, results: FetchResults, in_session: bool
) -> FetchResponse:
    """Build an empty Fetch response for a client that exceeds its quota.

    The records that were read for the client are discarded. An existing fetch session is kept, but
    a session created by this request is removed.
    """
    for fetch, read in results:
        partitions.take_back(fetch)
        if isinstance(read, PartitionRead):
            read.release()
    if in_session:
        return FetchResponse(session_id=partitions.session_id)
    context.services.fetch_sessions.remove(partitions.session_id)
    return FetchResponse()


def _response(
    context: RequestContext, partitions: FetchedPartitions, results: FetchResults
) -> FetchResponse:
    """Build a Fetch response from the read result or error of each partition, and update the
    partitions' traffic metrics.

    Since v16, a partition that failed because its leader has moved also names the new leader.
    """
    topics: dict[object, FetchableTopicResponse] = {}
    failed = []
    for fetch, result in results:
        key = fetch.topic_id.int or fetch.topic
        topic = topics.get(key)
        if topic is None:
            topic = topics[key] = FetchableTopicResponse(
                topic=fetch.topic, topic_id=fetch.topic_id, partitions=[]
            )
        data = _partition_data(fetch.index, result)
        topic.partitions.append(data)
        if fetch.partition is not None and (traffic := fetch.partition.traffic) is not None:
            if isinstance(result, KafkaError):
                traffic.fetch_refused(result.code)
            else:
                traffic.fetched(result.size, partitions.replica_id == CONSUMER)
        if data.error_code:
            failed.append((fetch, data))
    response = FetchResponse(session_id=partitions.session_id, responses=list(topics.values()))
    if failed and context.version >= _VERSION_OF_LEADER_HINTS:
        endpoints = add_leader_hints(context, failed, LeaderIdAndEpoch, NodeEndpoint)
        if partitions.replica_id == CONSUMER:  # Followers find leaders in the metadata log.
            response.node_endpoints = endpoints
    return response


def _partition_data(index: int, result: PartitionRead | KafkaError) -> PartitionData:
    if isinstance(result, KafkaError):
        return PartitionData(
            partition_index=index,
            error_code=int(result.code),
            high_watermark=-1,
            records=b"",
            aborted_transactions=[] if result.code in UNRESOLVED else None,
        )
    data = PartitionData()  # Setting attributes is faster than passing keyword arguments.
    data.partition_index = index
    data.high_watermark = result.high_watermark
    data.last_stable_offset = result.last_stable_offset
    data.log_start_offset = result.log_start_offset
    data.preferred_read_replica = result.preferred_replica
    data.records = result.records
    data.aborted_transactions = None
    if result.diverging is not None:
        epoch, end_offset = result.diverging
        data.diverging_epoch = EpochEndOffset(epoch=epoch, end_offset=end_offset)
    if result.aborted is not None:
        data.aborted_transactions = [
            AbortedTransaction(producer_id=aborted.producer_id, first_offset=aborted.first_offset)
            for aborted in result.aborted
        ]
    return data
