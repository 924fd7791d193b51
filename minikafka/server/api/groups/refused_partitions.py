"""Filters unknown and unauthorized partitions out of requests that change committed offsets.

OffsetCommit, TxnOffsetCommit and OffsetDelete share no message classes but have the same shape:
each topic has a `name` and `partitions`, and each partition has a `partition_index`.
"""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.errors import KafkaError
    from minikafka.protocol.types import Message, Struct
    from minikafka.server.dispatch.context import RequestContext
    from minikafka.server.dispatch.handlers import Refusal


def take_unknown_topic_ids[ResponseTopic](
    context: RequestContext, topics: list[Any], refuse: Callable[[Any, ErrorCode], ResponseTopic]
) -> list[ResponseTopic]:
    """Fill in the names of `topics`, which a request has identified by id.

    Topics with unknown ids are removed from `topics`, and their error results are returned.
    """
    by_id = context.services.image.topics_by_id
    unknown = [topic for topic in topics if topic.topic_id not in by_id]
    topics[:] = [topic for topic in topics if topic.topic_id in by_id]
    for topic in topics:
        topic.name = by_id[topic.topic_id].name
    return [refuse(topic, ErrorCode.UNKNOWN_TOPIC_ID) for topic in unknown]


def take_refused_partitions[ResponseTopic](
    context: RequestContext, topics: list[Any], refuse: Callable[[Any, ErrorCode], ResponseTopic]
) -> list[ResponseTopic]:
    """Remove unknown and unauthorized partitions from `topics` and return their error results."""
    image, caller = context.services.image, context.caller
    refused = []
    for topic in topics:
        if denial := caller.denial(Permission.READ_TOPIC, topic.name):
            refused.append(refuse(topic, denial.code))
            topic.partitions = []
            continue
        found = image.topics.get(topic.name)
        indexes = () if found is None else found.partitions
        missing = [each for each in topic.partitions if each.partition_index not in indexes]
        if missing or found is None:
            unknown = copy(topic)
            unknown.partitions = missing
            refused.append(refuse(unknown, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            topic.partitions = [p for p in topic.partitions if p.partition_index in indexes]
    topics[:] = [topic for topic in topics if topic.partitions]
    return refused


class PartlyRefusedResponse(PendingResponse):
    """A pending response to a request that commits or deletes offsets. It combines the group
    coordinator's results with the errors for partitions that were already rejected as unknown or
    unauthorized.
    """

    __slots__ = ("_refused",)

    def __init__(
        self, context: RequestContext, request: Message, refusal: Refusal, refused: list[Any]
    ) -> None:
        super().__init__(context, request, refusal)
        self._refused = refused

    def answer(self, response: Struct) -> None:
        """Add the errors for unknown and unauthorized partitions to the group coordinator's
        response, and send the response to the client.
        """
        if self._refused:
            self._add_refused(response)
        super().answer(response)

    def fail(self, error: KafkaError) -> None:
        """Send a response that reports `error` for all partitions that were passed to the group
        coordinator. Unknown and unauthorized partitions keep their own errors, unless the API
        reports `error` at the top level.
        """
        refusal = self._refusal(self._context, self._request, error)
        assert refusal is not None, "a coordinator API must have an error response"
        self.answer(refusal)

    def _add_refused(self, response: Any) -> None:
        if getattr(response, "error_code", 0):
            return  # A response with a top-level error lists no topics.
        by_name = {topic.name: topic for topic in response.topics}
        for refused in self._refused:
            if refused.name in by_name:
                by_name[refused.name].partitions.extend(refused.partitions)
            else:
                response.topics.append(refused)
