"""Gives a node the kinds of state that it must keep in memory, and checks that it has them."""

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Any

from harness.protocol.any_message import error_codes
from harness.protocol.peer import NOW_MS, Peer
from harness.waiting import wait_until

from long_runs.small_host.node import PATIENCE_S
from minikafka.protocol.messages import initialize_share_group_state as initialize
from minikafka.protocol.messages import offset_commit, offset_fetch, produce
from minikafka.protocol.messages import read_share_group_state_summary as summary
from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.types import Message
from minikafka.records.builder import build_batch

TOPIC = "events"
PARTITIONS = 100
_COMMITTED_OFFSET = 10_000
_PIPELINED = 20


def call_all(peer: Peer, requests: Iterable[Message], version: int) -> Iterator[Any]:
    """Yield the response to each request. Repeat those that fail, as they do while loading."""
    remaining = iter(requests)
    while sent := list(islice(remaining, _PIPELINED)):
        for request in sent:
            peer.send(request, version)
        for request, response in zip(sent, [peer.receive() for _ in sent], strict=True):
            yield _retry(peer, request, version) if error_codes(response) else response


def _retry(peer: Peer, request: Message, version: int) -> Any:
    def attempt() -> Any:
        response = peer.call(request, version)
        return not error_codes(response) and response

    return wait_until(attempt, what=f"a successful {type(request).__name__}", timeout_s=PATIENCE_S)


def send_all(peer: Peer, requests: Iterable[Message], version: int) -> None:
    for _ in call_all(peer, requests, version):
        pass


def append(peer: Peer, topic: str, batches: Iterable[dict[int, bytes]]) -> None:
    """Send one Produce request for each dict, which has a batch for each partition."""

    def request(by_partition: dict[int, bytes]) -> Message:
        data = [produce.PartitionProduceData(index=i, records=b) for i, b in by_partition.items()]
        topic_data = [produce.TopicProduceData(name=topic, partition_data=data)]
        return produce.ProduceRequest(acks=-1, timeout_ms=60_000, topic_data=topic_data)

    send_all(peer, map(request, batches), 9)


def add_producers(peer: Peer, numbers: range) -> None:
    """Let idempotent producers write five batches, the most that a partition remembers, to each."""
    batches = (
        build_batch(
            [(NOW_MS, None, b"v", ())], producer_id=number, producer_epoch=0, base_sequence=sequence
        )
        for number in numbers
        for sequence in range(5)
    )
    append(peer, TOPIC, (dict.fromkeys(range(PARTITIONS), batch) for batch in batches))


def _names(numbers: range) -> Iterator[str]:
    """Yield ids that are as long as a UUID."""
    return (f"application-{number:024}" for number in numbers)


def _create_internal_topic(peer: Peer, key_type: int, key: str = "any") -> None:
    send_all(peer, [FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key])], 6)


def commit_offsets(peer: Peer, numbers: range, partition_count: int = PARTITIONS) -> None:
    """Let each of the numbered groups commit an offset for each partition."""
    _create_internal_topic(peer, 0)
    partitions = [
        offset_commit.OffsetCommitRequestPartition(
            partition_index=index, committed_offset=_COMMITTED_OFFSET
        )
        for index in range(partition_count)
    ]
    topics = [offset_commit.OffsetCommitRequestTopic(name=TOPIC, partitions=partitions)]
    requests = (
        offset_commit.OffsetCommitRequest(group_id=g, topics=topics) for g in _names(numbers)
    )
    send_all(peer, requests, 8)


def check_offsets(peer: Peer, numbers: range) -> None:
    requests = (offset_fetch.OffsetFetchRequest(group_id=g, topics=None) for g in _names(numbers))
    for response in call_all(peer, requests, 7):
        offsets = [each.committed_offset for topic in response.topics for each in topic.partitions]
        assert offsets == [_COMMITTED_OFFSET] * PARTITIONS, "a group has lost offsets"


def add_transactional_ids(peer: Peer, numbers: range) -> None:
    _create_internal_topic(peer, 1)
    requests = (
        InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000)
        for name in _names(numbers)
    )
    send_all(peer, requests, 4)


def check_transactional_ids(peer: Peer, numbers: range) -> None:
    send_all(peer, (DescribeTransactionsRequest(transactional_ids=[n]) for n in _names(numbers)), 0)


def add_share_partitions(peer: Peer, numbers: range) -> None:
    """Store the state of each partition for each of the numbered share groups."""
    _create_internal_topic(peer, 2, "any:AAAAAAAAAAAAAAAAAAAAAQ:0")
    partitions = [
        initialize.PartitionData(partition=index, start_offset=_COMMITTED_OFFSET)
        for index in range(PARTITIONS)
    ]
    topic_id = peer.describe_topic(TOPIC).topic_id
    topics = [initialize.InitializeStateData(topic_id=topic_id, partitions=partitions)]
    make_request = initialize.InitializeShareGroupStateRequest
    send_all(peer, (make_request(group_id=name, topics=topics) for name in _names(numbers)), 0)


def check_share_partitions(peer: Peer, numbers: range) -> None:
    partitions = [summary.PartitionData(partition=index) for index in range(PARTITIONS)]
    topic_id = peer.describe_topic(TOPIC).topic_id
    topics = [summary.ReadStateSummaryData(topic_id=topic_id, partitions=partitions)]
    make_request = summary.ReadShareGroupStateSummaryRequest
    requests = (make_request(group_id=name, topics=topics) for name in _names(numbers))
    for response in call_all(peer, requests, 0):
        offsets = [each.start_offset for topic in response.results for each in topic.partitions]
        assert offsets == [_COMMITTED_OFFSET] * PARTITIONS, "a share group has lost its state"


Action = Callable[[Peer, range], None]
"""A function that adds or checks the state of the numbered groups, producers or ids."""
