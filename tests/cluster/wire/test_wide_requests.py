"""The short version of `make wide-requests`, and checks of the responses to wide requests."""

from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer
from long_runs.wide_requests.frames import targets
from long_runs.wide_requests.run import limit_of, running

from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.messages.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)


def test_each_array_can_be_filled_and_not_overfilled(tmp_path: Path) -> None:
    with running(tmp_path) as run:
        for number, target in enumerate(targets()):
            user = ("nobody", "admin")[number % 2]
            run.fill(target, min(limit_of(target), 3100), distinct=True, users=(user,))
            if number % 8 == 0:
                run.overfill(target, 400_000)
    assert not run.faults


def test_response_to_a_split_request_lists_each_topic_once_and_in_order(tmp_path: Path) -> None:
    sizes = {"a": 3, "b": 4500, "c": 1000, "d": 1}
    topics = [
        OffsetForLeaderTopic(
            topic=name, partitions=[OffsetForLeaderPartition(partition=n) for n in range(size)]
        )
        for name, size in sizes.items()
    ]
    with RunningBroker(tmp_path) as broker, Peer(broker.host, broker.port) as peer:
        response = peer.call(OffsetForLeaderEpochRequest(topics=topics), 4)
    answered = [(t.topic, [p.partition for p in t.partitions]) for t in response.topics]
    assert answered == [(name, list(range(size))) for name, size in sizes.items()]


def test_the_setting_limits_the_elements_of_a_request(tmp_path: Path) -> None:
    def request(count: int) -> DescribeTransactionsRequest:
        return DescribeTransactionsRequest(transactional_ids=[str(n) for n in range(count)])

    settings = {"minikafka.max.request.elements": "20000"}
    with RunningBroker(tmp_path, settings) as broker, Peer(broker.host, broker.port) as peer:
        assert len(peer.call(request(19_990), 0).transaction_states) == 19_990
        with pytest.raises(ConnectionError):
            peer.call(request(20_010), 0)
