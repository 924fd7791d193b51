"""Handlers of OffsetCommit (key 8, v2-10) and OffsetDelete (key 47, v0).

The handlers look up the topics, so the coordinator receives only existing partitions. For a commit
it receives both the name and the id of each topic. OffsetCommit v10 identifies topics by id instead
of by name.
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from minikafka.protocol.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestTopic,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)
from minikafka.server.api.groups.group_ids import require_group_id
from minikafka.server.api.groups.refused_partitions import (
    PartlyRefusedResponse,
    take_refused_partitions,
    take_unknown_topic_ids,
)
from minikafka.server.coordinators.group.offsets import commits
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles, refuse_with_error_code
from minikafka.server.security.authorizer.permissions import Permission

_TOPIC_IDS_SINCE = 10


def refuse_commit(
    context: RequestContext, request: OffsetCommitRequest, error: KafkaError
) -> OffsetCommitResponse:
    """Build an OffsetCommit response that reports `error` for every partition."""
    return OffsetCommitResponse(topics=[_refused(topic, error.code) for topic in request.topics])


def _refused(topic: OffsetCommitRequestTopic, code: ErrorCode) -> OffsetCommitResponseTopic:
    return OffsetCommitResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        partitions=[
            OffsetCommitResponsePartition(
                partition_index=partition.partition_index, error_code=int(code)
            )
            for partition in topic.partitions
        ],
    )


@handles(
    ApiKey.OFFSET_COMMIT,
    refusal=refuse_commit,
    needs=[Permission.READ_GROUP],
    checks=[Permission.READ_TOPIC],
)
def offset_commit(
    context: RequestContext, request: OffsetCommitRequest
) -> OffsetCommitResponse | None:
    """Commit a group's offsets. Unknown and unauthorized partitions fail individually."""
    image = context.services.image
    has_ids = context.version >= _TOPIC_IDS_SINCE
    refused = take_unknown_topic_ids(context, request.topics, _refused) if has_ids else []
    refused += take_refused_partitions(context, request.topics, _refused)
    if not request.topics:
        return OffsetCommitResponse(topics=refused)
    for topic in request.topics:
        topic.topic_id = image.topics[topic.name].topic_id
    pending = PartlyRefusedResponse(context, request, refuse_commit, refused)
    version = context.version
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: commits.commit(
            groups.state, request, version, pending, decision, now
        ),
    )
    return None


@handles(ApiKey.OFFSET_DELETE, needs=[Permission.DELETE_GROUP], checks=[Permission.READ_TOPIC])
def offset_delete(context: RequestContext, request: OffsetDeleteRequest) -> None:
    """Delete a group's committed offsets. Unknown and unauthorized partitions fail individually."""
    require_group_id(request.group_id)
    refused = take_refused_partitions(context, request.topics, _not_deleted)
    pending = PartlyRefusedResponse(context, request, refuse_with_error_code, refused)
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: commits.delete(groups.state, request, pending, decision),
    )


def _not_deleted(topic: OffsetDeleteRequestTopic, code: ErrorCode) -> OffsetDeleteResponseTopic:
    partitions = [
        OffsetDeleteResponsePartition(partition_index=each.partition_index, error_code=int(code))
        for each in topic.partitions
    ]
    return OffsetDeleteResponseTopic(name=topic.name, partitions=partitions)
