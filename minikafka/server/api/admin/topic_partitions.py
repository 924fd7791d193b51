"""Handler of DescribeTopicPartitions (key 75, v0; KIP-966), which describes partitions in pages.

The description includes the eligible leader replicas. Topics are sorted by name. The number of
partitions in a response is limited by the request's `response_partition_limit` and by
`max.request.partition.size.limit`. The response's `next_cursor` marks the start of the next page.
"""

from minikafka.protocol.acls import ResourceType
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)
from minikafka.protocol.topic_names import INTERNAL_TOPICS, illegal_name_reason
from minikafka.runtime.slices import Steps
from minikafka.server.api.discovery.listener_view import ListenerView
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.image import PartitionImage, TopicImage
from minikafka.server.security.authorizer.permissions import Permission


def refuse_description(
    context: RequestContext, request: DescribeTopicPartitionsRequest, error: KafkaError
) -> DescribeTopicPartitionsResponse:
    """Build a DescribeTopicPartitions response that reports `error` for every requested topic."""
    return DescribeTopicPartitionsResponse(
        topics=[
            DescribeTopicPartitionsResponseTopic(error_code=int(error.code), name=topic.name)
            for topic in request.topics
        ]
    )


@handles(
    ApiKey.DESCRIBE_TOPIC_PARTITIONS, refusal=refuse_description, checks=[Permission.DESCRIBE_TOPIC]
)
def describe_topic_partitions(
    context: RequestContext, request: DescribeTopicPartitionsRequest
) -> Steps[DescribeTopicPartitionsResponse]:
    """Handle DescribeTopicPartitions by returning one page of partition descriptions, starting at
    the topic and partition that the request's cursor names.

    An empty topic list selects all topics that the client may describe. Raises INVALID_REQUEST if
    the cursor has a negative partition index or names a topic that was not requested.
    """
    image = context.services.image
    names = {topic.name for topic in request.topics} or image.topics.keys()
    start_topic, start_index = "", 0
    if request.cursor is not None:
        start_topic, start_index = request.cursor.topic_name, request.cursor.partition_index
        if start_index < 0 or (request.topics and start_topic not in names):
            raise KafkaError(ErrorCode.INVALID_REQUEST)
    limit = min(
        request.response_partition_limit,
        context.services.settings.max_request_partition_size_limit,
    )
    caller = context.caller
    wanted = sorted(name for name in names if name >= start_topic)
    page = _Page(ListenerView(context), max(1, limit))
    for name in wanted:
        yield
        if not caller.may(Permission.DESCRIBE_TOPIC, name):
            continue
        topic = image.topics.get(name)
        if topic is None and not request.topics:
            continue  # The topic was deleted while this handler yielded.
        if not page.add(name, topic, start_index if name == start_topic else 0):
            break
    topics = page.response.topics
    for described in topics:
        described.topic_authorized_operations = caller.authorized_operations(
            ResourceType.TOPIC, described.name or ""
        )
        yield
    for name in wanted if request.topics else ():
        if denial := caller.denial(Permission.DESCRIBE_TOPIC, name):
            topics.append(DescribeTopicPartitionsResponseTopic(error_code=denial.code, name=name))
        yield
    return page.response


class _Page:
    """Builds a DescribeTopicPartitions response topic by topic, up to a maximum number of
    partitions.
    """

    __slots__ = ("remaining", "response", "view")

    def __init__(self, view: ListenerView, limit: int) -> None:
        self.view = view
        self.remaining = limit
        self.response = DescribeTopicPartitionsResponse()

    def add(self, name: str, topic: TopicImage | None, first: int) -> bool:
        """Add a topic's partitions to the DescribeTopicPartitions response, starting at partition
        index `first`. If `topic` is None, add an error entry instead.

        Return False if the response reached its partition limit before all partitions were added.
        """
        if self.remaining == 0:
            self._continue_at(name, first)
            return False
        if topic is None:
            self.response.topics.append(_unknown(name))
            return True
        indexes = sorted(index for index in topic.partitions if index >= first)
        here, later = indexes[: self.remaining], indexes[self.remaining :]
        self.remaining -= len(here)
        self.response.topics.append(self._describe(topic, here))
        if later:
            self._continue_at(name, later[0])
        return not later

    def _continue_at(self, name: str, index: int) -> None:
        self.response.next_cursor = Cursor(topic_name=name, partition_index=index)

    def _describe(
        self, topic: TopicImage, indexes: list[int]
    ) -> DescribeTopicPartitionsResponseTopic:
        return DescribeTopicPartitionsResponseTopic(
            name=topic.name,
            topic_id=topic.topic_id,
            is_internal=topic.name in INTERNAL_TOPICS,
            partitions=[self._partition(index, topic.partitions[index]) for index in indexes],
        )

    def _partition(
        self, index: int, partition: PartitionImage
    ) -> DescribeTopicPartitionsResponsePartition:
        """Build the DescribeTopicPartitions entry for one partition. Unlike in a Metadata response,
        a missing leader is not an error.
        """
        return DescribeTopicPartitionsResponsePartition(
            partition_index=index,
            leader_id=self.view.leader(partition),
            leader_epoch=partition.leader_epoch,
            replica_nodes=partition.replicas,
            isr_nodes=partition.isr,
            eligible_leader_replicas=partition.elr,
            last_known_elr=partition.last_known_elr,
            offline_replicas=self.view.offline_replicas(partition),
        )


def _unknown(name: str) -> DescribeTopicPartitionsResponseTopic:
    code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if illegal_name_reason(name) is not None:
        code = ErrorCode.INVALID_TOPIC_EXCEPTION
    return DescribeTopicPartitionsResponseTopic(error_code=int(code), name=name)
