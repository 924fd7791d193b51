"""Builds Fetch responses from the results of reading partitions.

A response refers to byte ranges of segment files, and no batch is decoded.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from operator import attrgetter
from typing import Any

from minikafka.protocol.encoding import compile_element_encoder
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.fetch import (
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchResponse,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
)
from minikafka.protocol.types import EncodedArray
from minikafka.server.api.partitions.leader_hints import add_leader_hints
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.replication.fetch.delayed_fetch import UNRESOLVED, FetchResults
from minikafka.server.replication.fetch.fetched_partitions import (
    CONSUMER,
    FetchedPartitions,
    PartitionFetch,
)
from minikafka.server.replication.fetch.implicit_session import ImplicitSession, SessionTopic
from minikafka.server.replication.fetch.outcomes import PartitionRead

_VERSION_OF_LEADER_HINTS = 16

_quiet_response = attrgetter("quiet_response")


def fetch_response(
    context: RequestContext,
    partitions: FetchedPartitions,
    results: FetchResults,
    is_incremental: bool = False,
) -> FetchResponse:
    """Build a Fetch response from the read result or error of each partition, and update the
    partitions' traffic metrics.

    Since v16, a partition that failed because its leader has moved also names the new leader.
    """
    answers: dict[PartitionFetch, PartitionData] = {}
    failed = []
    for fetch, result in results:
        data = answers[fetch] = partition_data(fetch.index, result)
        if fetch.partition is not None and (traffic := fetch.partition.traffic) is not None:
            if isinstance(result, KafkaError):
                traffic.fetch_refused(result.code)
            else:
                traffic.fetched(result.size, partitions.replica_id == CONSUMER)
        if data.error_code:
            failed.append((fetch, data))
    response = FetchResponse()
    response.session_id = partitions.session_id
    if failed and context.version >= _VERSION_OF_LEADER_HINTS:
        endpoints = add_leader_hints(context, failed, LeaderIdAndEpoch, NodeEndpoint)
        if partitions.replica_id == CONSUMER:  # Followers find leaders in the metadata log.
            response.node_endpoints = endpoints
    if isinstance(partitions, ImplicitSession):
        response.responses = _with_quiet_partitions(partitions, answers, context.version)
    else:
        response.responses = by_topic(answers.items(), list, in_order=not is_incremental)
    return response


def by_topic(
    answers: Iterable[tuple[PartitionFetch, Any]],
    new_array: Callable[[], Any],
    *,
    in_order: bool = True,
) -> list[FetchableTopicResponse]:
    """Group the per-partition results of a Fetch response by topic.

    If `in_order` is true, the partitions keep their order as in Kafka, so a topic can be listed
    more than once. An incremental fetch has no order to keep, and lists each topic once.

    `new_array` creates each topic's list of partitions. Each result is a `PartitionData`. If
    `new_array` is `EncodedArray`, a result may also be already encoded as bytes.
    """
    topics: list[FetchableTopicResponse] = []
    open_topics: dict[object, list[Any]] = {}
    for fetch, data in answers:
        key = fetch.topic_id.int or fetch.topic
        if key not in open_topics:
            if in_order:
                open_topics.clear()
            topic = FetchableTopicResponse()
            topic.topic, topic.topic_id = fetch.topic, fetch.topic_id
            topic.partitions = open_topics[key] = new_array()
            topics.append(topic)
        open_topics[key].append(data)
    return topics


def _with_quiet_partitions(
    session: ImplicitSession, answers: dict[PartitionFetch, PartitionData], version: int
) -> list[Any]:
    """Build the topic list of a Fetch response that covers all partitions of an implicit session.

    `answers` holds the results of the partitions that were read for this request. For all other
    partitions, the cached result from the previous response is reused.
    """
    encode = compile_element_encoder(FetchResponse, PartitionData, version)
    busy: dict[SessionTopic, FetchableTopicResponse] = {}
    read_counts: dict[SessionTopic, int] = {}
    unresolved = set()
    for fetch, data in answers.items():
        topic = session.topics[session.name_of(fetch)]
        topic.response = None
        read_counts[topic] = read_counts.get(topic, 0) + 1
        if fetch.key not in session.dirty:
            encode(data, partial(setattr, fetch, "quiet_response"))
            topic.traffic = None if fetch.partition is None else fetch.partition.traffic
        elif data.error_code in UNRESOLVED:
            unresolved.add(fetch)
        elif topic not in busy:
            busy[topic] = FetchableTopicResponse(topic=fetch.topic, topic_id=fetch.topic_id)
    topics = session.topics.values()
    for topic in filter(attrgetter("traffic"), topics):
        assert topic.traffic is not None
        topic.traffic.fetch_requests += len(topic.fetches) - read_counts.get(topic, 0)
    if unresolved:
        fetches = sorted(session.in_request_order(session.topics), key=unresolved.__contains__)
        return by_topic(zip(fetches, _responses(fetches, answers), strict=True), EncodedArray)
    if len(session.request.runs) > len(topics):
        return EncodedArray(_split_topics(session, answers))
    for topic, response in busy.items():
        response.partitions = _responses(topic.fetches, answers)
    return EncodedArray([topic.response or busy.get(topic) or _encode(topic) for topic in topics])


def _split_topics(
    session: ImplicitSession, answers: dict[PartitionFetch, PartitionData]
) -> Iterator[FetchableTopicResponse | bytes]:
    """Yield the topic entries for a request that lists a topic more than once, in its order.

    Most of librdkafka's requests do, because it rotates its list of partitions.
    """
    codec, topics = session.request.codec, session.topics
    taken: dict[bytes, int] = {}
    for name, entries in session.request.runs:
        topic = topics[name]
        if topic.response and entries == topic.entries:
            yield topic.response
            continue
        start = taken.get(name, 0)
        end = taken[name] = start + codec.count_of(entries)
        fetches = topic.fetches[start:end]
        if not answers.keys().isdisjoint(fetches):
            first, partitions = fetches[0], _responses(fetches, answers)
            yield FetchableTopicResponse(
                topic=first.topic, topic_id=first.topic_id, partitions=partitions
            )
        elif len(fetches) == len(topic.fetches):
            yield _encode(topic)
        else:
            before, after = codec.around_partitions(name, len(fetches))
            yield b"".join((before, *map(_quiet_response, fetches), after))


def _responses(
    fetches: list[PartitionFetch], answers: dict[PartitionFetch, PartitionData]
) -> EncodedArray:
    return EncodedArray(map(answers.get, fetches, map(_quiet_response, fetches), strict=False))


def _encode(topic: SessionTopic) -> bytes:
    """Encode and cache one topic of a Fetch response by joining the cached results of its
    partitions. None of the partitions may have new records or other changes.
    """
    before, after = topic.around
    topic.response = b"".join((before, *map(_quiet_response, topic.fetches), after))
    return topic.response


def partition_data(index: int, result: PartitionRead | KafkaError) -> PartitionData:
    """Build the response for one partition from its read result or error."""
    if not isinstance(result, PartitionRead):
        return PartitionData(
            partition_index=index,
            error_code=int(result.code),
            high_watermark=-1,
            records=b"",
            aborted_transactions=[] if result.code in UNRESOLVED else None,
        )
    data = PartitionData()  # Setting attributes is faster than passing keyword arguments.
    data.partition_index = index
    data.high_watermark = result.high_watermark
    data.last_stable_offset = result.last_stable_offset
    data.log_start_offset = result.log_start_offset
    data.preferred_read_replica = result.preferred_replica
    data.records = result.records
    data.aborted_transactions = None
    if result.diverging is not None:
        epoch, end_offset = result.diverging
        data.diverging_epoch = EpochEndOffset(epoch=epoch, end_offset=end_offset)
    if result.aborted is not None:
        data.aborted_transactions = [
            AbortedTransaction(producer_id=aborted.producer_id, first_offset=aborted.first_offset)
            for aborted in result.aborted
        ]
    return data
