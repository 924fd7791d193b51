"""Handler of the share coordinator's APIs (keys 83 to 87; KIP-932), which only brokers call.

Each request covers many partitions. The group coordinator initializes, summarizes and deletes share
states, and partition leaders read and write them. WriteShareGroupState v1 and
ReadShareGroupStateSummary v1 add the count of completed deliveries, from which the lag is computed
(KIP-1226).
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.read_share_group_state import StateBatch
from minikafka.server.broker_services.share.state_apis import STATE_APIS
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


def refuse(context: RequestContext, request: Any, error: KafkaError) -> Message:
    """Build the response to a share coordinator request, with `error` for every partition."""
    api = STATE_APIS[context.api_key]
    results = [api.failed(data.partition, error) for t in request.topics for data in t.partitions]
    return api.response_to(request, results)


@handles(*STATE_APIS, refusal=refuse, needs=[Permission.CLUSTER_ACTION])
def share_group_state(context: RequestContext, request: Any) -> Message | None:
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
        decide = partial(_decide, context.api_key, key, data, waiter)
        context.services.share_coordinators.write(key.coordinator_key, waiter, decide)
    return None


def _decide(
    api_key: ApiKey,
    key: SharePartitionKey,
    data: Any,
    waiter: Waiter,
    shard: ShareCoordinatorShard,
    decision: Decision,
    now: CurrentTime,
) -> None:
    result = STATE_APIS[api_key].result(partition=key.partition)
    if api_key == ApiKey.WRITE_SHARE_GROUP_STATE:
        shard.write(key, data, decision, now)
    elif api_key == ApiKey.INITIALIZE_SHARE_GROUP_STATE:
        shard.initialize(key, data, decision, now)
    elif api_key == ApiKey.DELETE_SHARE_GROUP_STATE:
        shard.delete(key, decision)
    elif api_key == ApiKey.READ_SHARE_GROUP_STATE:
        state = shard.read(key, data.leader_epoch, decision, now)
        result.state_epoch, result.start_offset = state.state_epoch, state.start_offset
        result.state_batches = [StateBatch(**each._asdict()) for each in state.batches]
    else:
        state = shard.summary(key)
        result.state_epoch, result.start_offset = state.state_epoch, state.start_offset
        result.leader_epoch = state.leader_epoch
        result.delivery_complete_count = state.delivery_complete_count
    decision.answer(waiter, result)
