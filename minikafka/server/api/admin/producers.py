"""Handler of DescribeProducers (key 61, v0; KIP-664), which lists idempotent producers.

Any replica of a partition answers from the producer state of its log.
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    PartitionResponse,
    ProducerState,
    TopicRequest,
    TopicResponse,
)
from minikafka.protocol.topic_names import illegal_name_reason
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.dispatch.long_responses import encode_listing
from minikafka.server.security.authorizer.permissions import Permission


def refuse_producers(
    context: RequestContext, request: DescribeProducersRequest, error: KafkaError
) -> DescribeProducersResponse:
    """Build a DescribeProducers response that reports `error` for every partition."""
    return DescribeProducersResponse(
        topics=[
            TopicResponse(
                name=topic.name,
                partitions=[_failed(index, error) for index in topic.partition_indexes],
            )
            for topic in request.topics
        ]
    )


@handles(ApiKey.DESCRIBE_PRODUCERS, refusal=refuse_producers, checks=[Permission.READ_TOPIC])
def describe_producers(
    context: RequestContext, request: DescribeProducersRequest
) -> Steps[DescribeProducersResponse]:
    """List the active producers of each requested partition."""
    response = DescribeProducersResponse()
    for topic in request.topics:
        partitions = yield from _partitions(context, topic)
        response.topics.append(TopicResponse(name=topic.name, partitions=partitions))
    return response


def _partitions(context: RequestContext, topic: TopicRequest) -> Steps[list[PartitionResponse]]:
    reason = illegal_name_reason(topic.name)
    whole_topic: KafkaError | None = None
    if reason is not None:
        whole_topic = KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    elif denial := context.caller.denial(Permission.READ_TOPIC, topic.name):
        whole_topic = denial
    elif topic.name not in context.services.image.topics:
        whole_topic = KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    if whole_topic is not None:
        return [_failed(index, whole_topic) for index in topic.partition_indexes]
    partitions = []
    for index in topic.partition_indexes:
        partitions.append((yield from _describe(context, topic.name, index)))
        yield
    return partitions


def _describe(context: RequestContext, topic: str, index: int) -> Steps[PartitionResponse]:
    """List the active producers of one partition.

    The result has UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR unless
    this broker has a replica of the partition and its log directory is online.
    """
    try:
        producers = context.services.replicas.partition(topic, index).log.producers
    except KafkaError as error:  # The code explains these errors, so they need no message.
        return PartitionResponse(partition_index=index, error_code=int(error.code))
    states = (
        ProducerState(
            producer_id=producer.producer_id,
            producer_epoch=producer.epoch,
            last_sequence=producer.last_sequence,
            last_timestamp=producer.last_timestamp,
            coordinator_epoch=producer.coordinator_epoch,
            current_txn_start_offset=producer.transaction_first_offset,
        )
        for producer in list(producers.entries.values())
    )
    active = yield from encode_listing(context, ProducerState, states)
    return PartitionResponse(partition_index=index, active_producers=active)


def _failed(index: int, error: KafkaError) -> PartitionResponse:
    return PartitionResponse(
        partition_index=index, error_code=int(error.code), error_message=error.message or None
    )
