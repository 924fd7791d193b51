"""Tells clients the new leader of a partition in Produce v10+ and Fetch v16+ responses
(KIP-951).
"""

from collections.abc import Callable, Iterable
from typing import Any

from minikafka.protocol.errors import ErrorCode
from minikafka.server.api.discovery.endpoints import endpoint_for
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.replication.requested_partition import RequestedPartition

_LEADER_MOVED = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)


def add_leader_hints(
    context: RequestContext,
    answers: Iterable[tuple[RequestedPartition, Any]],
    make_leader: Callable[..., Any],
    make_endpoint: Callable[..., Any],
) -> list[Any]:
    """Set `current_leader` in each partition result whose error means that the leader has moved.

    Return the endpoints of the new leaders on the client's listener.
    """
    image = context.services.image
    leaders: dict[int, None] = {}
    for requested, answer in answers:
        if answer.error_code not in _LEADER_MOVED:
            continue
        topic = image.topics_by_id.get(requested.topic_id) or image.topics.get(requested.topic)
        known = None if topic is None else topic.partitions.get(requested.index)
        if known is not None:
            answer.current_leader = make_leader(
                leader_id=known.leader, leader_epoch=known.leader_epoch
            )
            leaders[known.leader] = None
    endpoints = []
    for node_id in leaders:
        broker = image.brokers.get(node_id)
        address = None if broker is None else endpoint_for(context, broker)
        if broker is not None and address is not None:
            host, port = address
            endpoints.append(make_endpoint(node_id=node_id, host=host, port=port, rack=broker.rack))
    return endpoints
