"""Handlers of AlterShareGroupOffsets (key 91, v0) and DeleteShareGroupOffsets (key 92, v0).

Both APIs (KIP-932) require a group without members. `broker_services.share.group_states` makes the
changes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition,
    AlterShareGroupOffsetsResponseTopic,
)
from minikafka.protocol.messages.delete_share_group_offsets import (
    DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsResponseTopic,
)
from minikafka.server.api.groups.group_ids import require_group_id
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.features import SHARE_VERSION, require_feature
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.metadata.image import TopicImage


def _readable_topic(context: RequestContext, name: str) -> TopicImage | KafkaError:
    """Return a topic's metadata. If the topic is unknown or the client may not read it, return (not
    raise) a KafkaError.
    """
    return (
        context.caller.denial(Permission.READ_TOPIC, name)
        or context.services.image.topics.get(name)
        or KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    )


def _fail(
    answer: AlterShareGroupOffsetsResponsePartition | DeleteShareGroupOffsetsResponseTopic,
    error: KafkaError | None,
) -> None:
    if error is not None:
        answer.error_code, answer.error_message = int(error.code), error.message


@handles(
    ApiKey.ALTER_SHARE_GROUP_OFFSETS, needs=[Permission.READ_GROUP], checks=[Permission.READ_TOPIC]
)
async def alter_share_group_offsets(
    context: RequestContext, request: AlterShareGroupOffsetsRequest
) -> AlterShareGroupOffsetsResponse:
    """Reset a share group to the given start offsets and clear its delivery counts.

    The group is created if it does not exist. Raises INVALID_GROUP_ID, UNSUPPORTED_VERSION,
    NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND.
    """
    require_feature(context.services.image.features, SHARE_VERSION)
    require_group_id(request.group_id)
    response = AlterShareGroupOffsetsResponse()
    offsets: dict[UUID, dict[int, int]] = {}
    for wanted in request.topics:
        topic = _readable_topic(context, wanted.topic_name)
        answers = AlterShareGroupOffsetsResponseTopic(topic_name=wanted.topic_name)
        response.responses.append(answers)
        for partition in wanted.partitions:
            index = partition.partition_index
            answer = AlterShareGroupOffsetsResponsePartition(partition_index=index)
            answers.partitions.append(answer)
            if isinstance(topic, KafkaError):
                _fail(answer, topic)
                continue
            answers.topic_id = topic.topic_id
            if index in topic.partitions:
                offsets.setdefault(topic.topic_id, {})[index] = partition.start_offset
            else:
                _fail(answer, KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
    failures = await context.services.share_group_states.alter(request.group_id, offsets)
    errors = {(key.topic_id, key.partition): error for key, error in failures.items()}
    for answers in response.responses:
        for answer in answers.partitions:
            _fail(answer, errors.get((answers.topic_id, answer.partition_index)))
    return response


@handles(
    ApiKey.DELETE_SHARE_GROUP_OFFSETS,
    needs=[Permission.DELETE_GROUP],
    checks=[Permission.READ_TOPIC],
)
async def delete_share_group_offsets(
    context: RequestContext, request: DeleteShareGroupOffsetsRequest
) -> DeleteShareGroupOffsetsResponse:
    """Delete a share group's state for the requested topics.

    Raises INVALID_GROUP_ID, UNSUPPORTED_VERSION, NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND.
    """
    require_feature(context.services.image.features, SHARE_VERSION)
    require_group_id(request.group_id)
    topics = {each.topic_name: _readable_topic(context, each.topic_name) for each in request.topics}
    ids = {topic.topic_id for topic in topics.values() if not isinstance(topic, KafkaError)}
    outcomes = await context.services.share_group_states.delete_topics(request.group_id, ids)
    nothing = KafkaError(
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "There is no offset information to delete."
    )
    response = DeleteShareGroupOffsetsResponse()
    for name, topic in topics.items():
        answer = DeleteShareGroupOffsetsResponseTopic(topic_name=name)
        response.responses.append(answer)
        if isinstance(topic, KafkaError):
            _fail(answer, topic)
        elif topic.topic_id in outcomes:
            answer.topic_id = topic.topic_id
            _fail(answer, outcomes[topic.topic_id])
        else:
            _fail(answer, nothing)
    return response
