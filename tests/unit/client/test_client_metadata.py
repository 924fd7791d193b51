"""Tests the client's metadata cache with conflicting and outdated responses."""

from uuid import UUID

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.metadata import (
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from minikafka_client.cluster.metadata import Metadata

UNKNOWN = MetadataResponseTopic(name="t", error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


@pytest.fixture
def metadata() -> Metadata:
    return Metadata()


def topic(
    leader: int = 1, epoch: int = 0, topic_id: int = 1, count: int = 1
) -> MetadataResponseTopic:
    partitions = [
        MetadataResponsePartition(
            partition_index=n, leader_id=leader, leader_epoch=epoch, replica_nodes=[1, 2]
        )
        for n in range(count)
    ]
    return MetadataResponseTopic(name="t", topic_id=UUID(int=topic_id), partitions=partitions)


def response(*topics: MetadataResponseTopic, brokers: tuple[int, ...] = (1, 2)) -> MetadataResponse:
    listed = [MetadataResponseBroker(node_id=each, host="a", port=each) for each in brokers]
    return MetadataResponse(brokers=listed, topics=list(topics))


def report_leader(
    metadata: Metadata, leader: int, epoch: int, topic_id: int = 1, now: float = 0
) -> int:
    """Apply a response with this leader and epoch, and return the cached leader afterwards."""
    metadata.update(response(topic(leader, epoch, topic_id)), now, all_topics=True)
    return metadata.topics["t"].partitions[0].leader


def test_leader_of_an_older_epoch_is_ignored(metadata: Metadata) -> None:
    assert report_leader(metadata, 2, 5) == 2
    assert report_leader(metadata, 1, 4) == 2
    metadata.update(response(UNKNOWN), 0)
    assert report_leader(metadata, 1, 4) == -1
    assert report_leader(metadata, 1, 6) == 1
    assert not metadata.disputed_since


def test_epoch_noted_before_the_topic_is_known_still_applies(metadata: Metadata) -> None:
    metadata.note_leader_epoch("t", 0, 5)
    assert report_leader(metadata, 1, 4) == -1
    assert report_leader(metadata, 2, 5) == 2


def test_newer_epoch_of_a_record_invalidates_the_leader(metadata: Metadata) -> None:
    report_leader(metadata, 1, 4)
    metadata.note_leader_epoch("t", 0, 4)
    assert metadata.problem("t") is None
    metadata.note_leader_epoch("t", 0, 5)
    assert metadata.problem("t") == "t-0: LEADER_NOT_AVAILABLE"
    assert report_leader(metadata, 1, 4) == -1
    assert report_leader(metadata, 2, 5) == 2


def test_a_lagging_broker_does_not_bring_a_former_topic_back(metadata: Metadata) -> None:
    report_leader(metadata, 2, 5)
    assert report_leader(metadata, 1, 0, topic_id=2) == 1
    assert report_leader(metadata, 2, 5, now=0.5) == 1
    assert report_leader(metadata, 2, 5, now=60) == 2, (
        "an id that persists was the newer one after all"
    )


def test_epoch_is_dropped_only_when_every_broker_denies_it(metadata: Metadata) -> None:
    report_leader(metadata, 1, 0)
    metadata.note_leader_epoch("t", 0, 4)
    report_leader(metadata, 1, 0)
    assert metadata.deny_epochs([1, 2], 0.1) == []
    assert metadata.deny_epochs([1], 100) == []
    assert metadata.deny_epochs([1, 2], 2) == [("t", 0)]
    assert report_leader(metadata, 1, 0) == 1
    metadata.note_leader_epoch("t", 0, 4)
    assert metadata.problem("t") is None


def test_an_absent_replica_is_given_time_to_confirm_an_epoch(metadata: Metadata) -> None:
    report_leader(metadata, 2, 5)
    metadata.update(response(topic(1, 4), brokers=(1,)), 0)
    assert metadata.deny_epochs([1], 2) == []
    assert metadata.deny_epochs([1], 31) == [("t", 0)]


@pytest.mark.parametrize("gone", [[UNKNOWN], []], ids=["by name", "from all topics"])
def test_each_change_is_reported_once(
    metadata: Metadata, gone: list[MetadataResponseTopic]
) -> None:
    def changes(*topics: MetadataResponseTopic) -> list[tuple[int, bool, bool]]:
        found = metadata.update(response(*topics), 0, all_topics=not gone)
        return [(len(each.info.partitions), each.deleted, each.recreated) for each in found]

    assert changes(topic()) == [(1, False, False)]
    assert changes(topic(leader=2, epoch=1)) == []
    assert changes(topic(count=3)) == [(3, False, False)]
    assert changes(topic(count=1)) == []
    assert changes(*gone) == [(3, True, False)]
    assert changes(*gone) == []
    assert changes(topic(topic_id=2, count=2)) == [(2, False, True)]
