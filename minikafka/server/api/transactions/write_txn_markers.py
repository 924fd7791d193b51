"""Handler of WriteTxnMarkers (key 27, v1-2), which writes commit and abort markers to partitions.

Transaction coordinators send this request, and so do operators who abort a hanging transaction.
Since v2, a marker with transaction version 2 must have a higher epoch than the transaction's
records (KIP-1228). Every valid marker is appended, even if it is a duplicate.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.records.batch import read_header
from minikafka.records.control import EndTransactionMarker, end_transaction_batch
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.replication.delayed_produce import DelayedProduce, Errors
from minikafka.server.replication.partition_errors import error_for_response
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.server.replication.partition import Partition

_ACKS_ALL = -1
_Results = list[tuple["Partition", WritableTxnMarkerPartitionResult]]


def refuse_markers(
    context: RequestContext, request: WriteTxnMarkersRequest, error: KafkaError
) -> WriteTxnMarkersResponse:
    """Build a WriteTxnMarkers response that reports `error` for every partition."""
    return WriteTxnMarkersResponse(
        markers=[
            WritableTxnMarkerResult(
                producer_id=marker.producer_id,
                topics=[
                    WritableTxnMarkerTopicResult(
                        name=topic.name,
                        partitions=[
                            WritableTxnMarkerPartitionResult(
                                partition_index=index, error_code=int(error.code)
                            )
                            for index in topic.partition_indexes
                        ],
                    )
                    for topic in marker.topics
                ],
            )
            for marker in request.markers
        ]
    )


@handles(
    ApiKey.WRITE_TXN_MARKERS,
    refusal=refuse_markers,
    checks=[Permission.CLUSTER_ACTION, Permission.ALTER_CLUSTER],
)
def write_txn_markers(
    context: RequestContext, request: WriteTxnMarkersRequest
) -> WriteTxnMarkersResponse | None:
    """Append transaction commit or abort markers to the requested partitions, and respond when all
    markers are replicated or the request times out.

    Raises CLUSTER_AUTHORIZATION_FAILED unless the client has ALTER or CLUSTER_ACTION on the
    cluster.
    """
    if not context.caller.may(Permission.ALTER_CLUSTER):
        context.caller.require(Permission.CLUSTER_ACTION)
    required_offsets: dict[Partition, int] = {}
    results: _Results = []
    response = WriteTxnMarkersResponse()
    for marker in request.markers:
        answer = WritableTxnMarkerResult(producer_id=marker.producer_id)
        response.markers.append(answer)
        for topic in marker.topics:
            written = [
                _write(context, marker, topic.name, index, required_offsets, results)
                for index in topic.partition_indexes
            ]
            answer.topics.append(WritableTxnMarkerTopicResult(name=topic.name, partitions=written))
    waiting = {
        partition: offset
        for partition, offset in required_offsets.items()
        if not partition.is_acknowledged(offset, _ACKS_ALL)
    }
    if not waiting:
        return response
    services = context.services
    complete = partial(_complete, context, response, results)
    timeout_ms = services.settings.request_timeout_ms
    DelayedProduce(services.purgatory, waiting, _ACKS_ALL, timeout_ms, complete)
    return None


def _complete(
    context: RequestContext, response: WriteTxnMarkersResponse, results: _Results, errors: Errors
) -> None:
    for partition, result in results:
        error = errors.get(partition)
        if error is not None and not result.error_code:
            result.error_code = int(error.code)
    context.send_response(response)


def _write(
    context: RequestContext,
    marker: WritableTxnMarker,
    topic: str,
    index: int,
    required_offsets: dict[Partition, int],
    results: _Results,
) -> WritableTxnMarkerPartitionResult:
    result = WritableTxnMarkerPartitionResult(partition_index=index)
    services = context.services
    try:
        partition = services.replicas.leader(topic, index)
        partition.log.producers.check_marker(
            marker.producer_id,
            marker.producer_epoch,
            marker.coordinator_epoch,
            marker.transaction_version,
        )
        wall_ms = services.wall_clock.now_ms()
        end = EndTransactionMarker(marker.transaction_result, marker.coordinator_epoch)
        batch = memoryview(
            bytearray(
                end_transaction_batch(
                    end,
                    producer_id=marker.producer_id,
                    producer_epoch=marker.producer_epoch,
                    timestamp_ms=wall_ms,
                )
            )
        )
        appended = services.appender.append_own_batch(partition, batch, read_header(batch), wall_ms)
    except Exception as error:  # noqa: BLE001  # It must not fail the other partitions.
        result.error_code = int(error_for_response(error, topic, index).code)
        return result
    required_offsets[partition] = appended.required_offset
    results.append((partition, result))
    if topic == CONSUMER_OFFSETS_TOPIC:
        services.groups.end_transaction(
            index, marker.producer_id, committed=marker.transaction_result
        )
    return result
