"""Builds the topic lists of ShareFetch and ShareAcknowledge requests."""

from collections.abc import Iterable, Mapping
from uuid import UUID

from minikafka.protocol.messages import share_acknowledge, share_fetch
from minikafka_client.fetched import by_topic
from minikafka_client.share.batches import AcknowledgeType, acknowledgement_ranges
from minikafka_client.share.locks import Acknowledgements, Lock
from minikafka_client.share.record import SharePartition


def by_id(partitions: Iterable[SharePartition]) -> dict[tuple[UUID, int], SharePartition]:
    """Return a dict of the partitions keyed by (topic id, partition number), which is how responses
    identify them.
    """
    return {(each.topic_id, each.topic_partition.partition): each for each in partitions}


def forgotten_topics(partitions: Iterable[SharePartition]) -> list[share_fetch.ForgottenTopic]:
    return [
        share_fetch.ForgottenTopic(topic_id=topic_id, partitions=indexes)
        for topic_id, indexes in by_topic(by_id(partitions)).items()
    ]


def fetch_topics(
    named: Iterable[SharePartition], acknowledgements: Acknowledgements
) -> list[share_fetch.FetchTopic]:
    topics: dict[UUID, list[share_fetch.FetchPartition]] = {}
    for each in named:
        batches = [
            share_fetch.AcknowledgementBatch(
                first_offset=first, last_offset=last, acknowledge_types=[kind]
            )
            for first, last, kind in _ranges(acknowledgements.get(each, {}))
        ]
        topics.setdefault(each.topic_id, []).append(
            share_fetch.FetchPartition(
                partition_index=each.topic_partition.partition, acknowledgement_batches=batches
            )
        )
    return [share_fetch.FetchTopic(topic_id=key, partitions=each) for key, each in topics.items()]


def acknowledge_topics(
    acknowledgements: Acknowledgements,
) -> list[share_acknowledge.AcknowledgeTopic]:
    topics: dict[UUID, list[share_acknowledge.AcknowledgePartition]] = {}
    for each, kinds in acknowledgements.items():
        batches = [
            share_acknowledge.AcknowledgementBatch(
                first_offset=first, last_offset=last, acknowledge_types=[kind]
            )
            for first, last, kind in _ranges(kinds)
        ]
        topics.setdefault(each.topic_id, []).append(
            share_acknowledge.AcknowledgePartition(
                partition_index=each.topic_partition.partition, acknowledgement_batches=batches
            )
        )
    return [
        share_acknowledge.AcknowledgeTopic(topic_id=key, partitions=each)
        for key, each in topics.items()
    ]


def _ranges(kinds: Mapping[Lock, AcknowledgeType]) -> list[list[int]]:
    return acknowledgement_ranges({lock.offset: kind for lock, kind in kinds.items()})
