"""Injects errors into ShareFetch and ShareAcknowledge in the form that a real broker uses.

A real broker reports most errors per partition, and the failed request still advances the epoch of
its share session. The broker under test therefore processes the request too. However, the request's
acknowledgements are removed, and a ShareFetch acquires no records.
"""

from __future__ import annotations

from copy import copy
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import share_acknowledge, share_fetch

if TYPE_CHECKING:
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.broker_services.share.sessions import ShareSession, TopicIdPartition
    from minikafka.testing.node.call import Call

_TOP_LEVEL_ERRORS: Final = (
    ErrorCode.SHARE_SESSION_NOT_FOUND,
    ErrorCode.INVALID_SHARE_SESSION_EPOCH,
    ErrorCode.SHARE_SESSION_LIMIT_REACHED,
    ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ErrorCode.UNSUPPORTED_VERSION,
)


def refuse(call: Call, code: ErrorCode) -> None:
    """Answer a ShareFetch or ShareAcknowledge request with the error `code`.

    A top-level error fails the request as a whole. Any other error is reported for each partition
    of the request and, for ShareFetch, also for the other partitions of the share session.
    """
    if code in _TOP_LEVEL_ERRORS:
        call.refuse(code)
        return
    request = call.request = copy(call.request)
    request.topics = [copy(topic) for topic in request.topics]
    acknowledges: dict[TopicIdPartition, bool] = {}
    for topic in request.topics:
        for each in topic.partitions:
            acknowledges[topic.topic_id, each.partition_index] = bool(each.acknowledgement_batches)
        topic.partitions = [type(p)(partition_index=p.partition_index) for p in topic.partitions]
    if call.key == ApiKey.SHARE_ACKNOWLEDGE:
        call.edits.append(partial(_fail_acknowledgements, code))
        return
    request.max_wait_ms = request.max_records = 0
    call.edits.append(partial(_fail_fetch, call, acknowledges, code))


def end_waiting_fetches(services: BrokerServices) -> None:
    """Complete the ShareFetch requests that are waiting for records, so that they cannot return
    records after a test has injected a ShareFetch fault.
    """
    for session in list(_sessions(services).values()):
        if session.waiting is not None:
            session.waiting.give_up()


def _sessions(services: BrokerServices) -> dict[tuple[str, str], ShareSession]:
    return services.share.partitions.sessions.sessions


def _fail_acknowledgements(
    code: ErrorCode, response: share_acknowledge.ShareAcknowledgeResponse
) -> None:
    for topic in response.responses:
        for each in topic.partitions:
            each.error_code, each.error_message = code, None


def _fail_fetch(
    call: Call, acknowledges: dict[TopicIdPartition, bool], code: ErrorCode, response: Any
) -> None:
    if response.error_code:
        return
    session = _sessions(call.services).get((call.request.group_id, call.request.member_id))
    topics: dict[Any, list[share_fetch.PartitionData]] = {}
    for topic_partition in {**acknowledges, **(session.partitions if session else {})}:
        failed = share_fetch.PartitionData(partition_index=topic_partition[1], error_code=code)
        failed.acknowledge_error_code = (
            code if acknowledges.get(topic_partition) else ErrorCode.NONE
        )
        topics.setdefault(topic_partition[0], []).append(failed)
    response.responses = [
        share_fetch.ShareFetchableTopicResponse(topic_id=topic_id, partitions=partitions)
        for topic_id, partitions in topics.items()
    ]
