"""Handlers of OffsetCommit (key 8, v2-10) and OffsetDelete (key 47, v0).

The handlers look up the topics, so the coordinator receives only existing partitions. For a commit
it receives both the name and the id of each topic. OffsetCommit v10 identifies topics by id instead
of by name.
"""

from functools import partial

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
from minikafka.server.coordinators.decision import CurrentTime, Decision, Waiter
from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.server.coordinators.group.offsets import commits, late_commits
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles, refuse_with_error_code
from minikafka.server.network.client_connection import LATE_CLOSE_S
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
    decide = partial(_commit, context, request, pending, False)
    context.services.groups.write(request.group_id, pending, decide)
    return None


def _commit(
    context: RequestContext,
    request: OffsetCommitRequest,
    pending: Waiter[OffsetCommitResponse],
    has_waited: bool,
    shard: GroupCoordinatorShard,
    decision: Decision,
    now: CurrentTime,
) -> None:
    """Commit offsets, unless the request turns out to be late.

    A request that may be late waits for the close of its connection, and then runs a second time.
    """
    name, connection = request.group_id, context.exchange.connection
    if not has_waited:
        if late_commits.is_overtaken(shard.state, request, connection.number):
            again = partial(_commit, context, request, pending, True)
            write = context.services.groups.write
            context.services.loop.call_later(LATE_CLOSE_S, write, name, pending, again)
            return
    elif connection.is_abandoned:
        decision.log("group %s: refused an OffsetCommit request that seems to be late", name)
        raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    commits.commit(shard.state, request, context.version, pending, decision, now)
    number = late_commits.UNCHECKED if has_waited else connection.number
    late_commits.remember(shard.state, request, number)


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
