"""Handler of the share coordinator's APIs (keys 83 to 87; KIP-932), which only brokers call.

Each request covers many partitions. The group coordinator initializes, summarizes and deletes share
states, and partition leaders read and write them. WriteShareGroupState v1 and
ReadShareGroupStateSummary v1 add the count of completed deliveries, from which the lag is computed
(KIP-1226).
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.protocol.messages import delete_share_group_state as delete
from minikafka.protocol.messages import initialize_share_group_state as initialize
from minikafka.protocol.messages import read_share_group_state as read
from minikafka.protocol.messages import read_share_group_state_summary as summary
from minikafka.protocol.messages import write_share_group_state as write
from minikafka.server.broker_services.share.state_apis import (
    STATE_APIS,
    PartitionData,
    PartitionResult,
    StateRequest,
)
from minikafka.server.coordinators.share.state import SharePartitionKey
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import CombinedResponse
from minikafka.server.dispatch.handlers import handles
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.protocol.errors import KafkaError
    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.decision import CurrentTime, Decision, Waiter
    from minikafka.server.coordinators.share.coordinator_shard import ShareCoordinatorShard


def refuse(context: RequestContext, request: StateRequest, error: KafkaError) -> Message:
    """Build the response to a share coordinator request, with `error` for every partition."""
    api = STATE_APIS[context.api_key]
    results = [api.failed(data.partition, error) for t in request.topics for data in t.partitions]
    return api.response_to(request, results)


@handles(*STATE_APIS, refusal=refuse, needs=[Permission.CLUSTER_ACTION])
def share_group_state(context: RequestContext, request: StateRequest) -> Message | None:
    """Handle a request that initializes, reads, writes, summarizes or deletes share group state, by
    passing each of its partitions to the share coordinator.

    As in Kafka, a request with an empty group id gets an empty response.
    """
    api = STATE_APIS[context.api_key]
    if not request.group_id:
        return api.response()
    asked = [
        (SharePartitionKey(request.group_id, topic.topic_id, data.partition), data)
        for topic in request.topics
        for data in topic.partitions
    ]
    whole = CombinedResponse(
        context, request, refuse, len(asked), partial(api.response_to, request)
    )
    for index, (key, data) in enumerate(asked):
        waiter = whole.part(index, partial(api.failed, key.partition))
        decide = partial(_decide, key, data, waiter)
        context.services.share_coordinators.write(key.coordinator_key, waiter, decide)
    return None


def _decide(
    key: SharePartitionKey,
    data: PartitionData,
    waiter: Waiter[PartitionResult],
    shard: ShareCoordinatorShard,
    decision: Decision,
    now: CurrentTime,
) -> None:
    result: PartitionResult
    match data:
        case write.PartitionData():
            shard.write(key, data, decision, now)
            result = write.PartitionResult()
        case initialize.PartitionData():
            shard.initialize(key, data, decision, now)
            result = initialize.PartitionResult()
        case delete.PartitionData():
            shard.delete(key, decision)
            result = delete.PartitionResult()
        case read.PartitionData():
            state = shard.read(key, data.leader_epoch, decision, now)
            result = read.PartitionResult(
                state_epoch=state.state_epoch,
                start_offset=state.start_offset,
                state_batches=[read.StateBatch(**each._asdict()) for each in state.batches],
            )
        case summary.PartitionData():
            state = shard.summary(key)
            result = summary.PartitionResult(
                state_epoch=state.state_epoch,
                start_offset=state.start_offset,
                leader_epoch=state.leader_epoch,
                delivery_complete_count=state.delivery_complete_count,
            )
    result.partition = key.partition
    decision.answer(waiter, result)
