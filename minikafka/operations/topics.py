"""Describes topics and fetches partition offsets, tolerating unavailable leaders."""

import asyncio
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import batched
from typing import Final

from minikafka.operations.survey import Survey
from minikafka_client import (
    EARLIEST,
    LATEST,
    BrokerError,
    ClientError,
    ErrorCode,
    FoundOffset,
    PartitionInfo,
    TopicDescription,
    TopicPartition,
)

Topics = Mapping[str, TopicDescription]

BATCH_PARTITIONS: Final = 2000
"""The number of partitions that one request changes. A controller refuses more than 10,000."""


async def describe_topics(
    survey: Survey, names: Iterable[str] | None = None, *, if_exists: bool = False
) -> dict[str, TopicDescription]:
    """Describe the named topics, or all topics including the internal ones if `names` is None.

    A topic that cannot be described is omitted and recorded as a failure in `survey`. If
    `if_exists` is true, a nonexistent topic is not a failure. Raises ClientError if no broker
    responds.
    """
    found = {}
    described = await survey.admin.describe_topics(names, timeout_ms=survey.timeout_ms)
    for name, topic in described.items():
        if not isinstance(topic, BrokerError):
            found[name] = topic
        elif not (if_exists and topic.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
            survey.record_gap(name, topic)
    return found


async def latest_states(
    survey: Survey, broker_ids: Iterable[int], names: Collection[str] | None = None
) -> dict[TopicPartition, PartitionInfo]:
    """Return the latest state that any of the brokers knows for each partition of the named topics,
    or of all topics. Brokers that do not respond are recorded as failures in `survey`.

    One broker's metadata can be seconds out of date. Removing a replica starts a new leader epoch,
    so within an epoch the longer list of replicas is newer. The leader knows its ISR best.
    """
    topics = await describe_topics(survey, names, if_exists=True)
    states = dict(partition_states(topics))

    async def merge(broker_id: int, timeout_ms: float) -> None:
        view = await survey.admin.describe_topics_at(broker_id, names, timeout_ms=timeout_ms)
        same = {n: t for n, t in view.items() if n in topics and t.topic_id == topics[n].topic_id}
        for each, state in partition_states(same):
            known = states.get(each, state)
            rank = state.leader_epoch, len(state.replicas), state.leader == broker_id
            states[each] = (
                state if rank > (known.leader_epoch, len(known.replicas), False) else known
            )

    await survey.each_broker(broker_ids, merge)
    return states


def partitions_of(topics: Topics) -> list[TopicPartition]:
    return [topic_partition for topic_partition, _ in partition_states(topics)]


def partition_states(topics: Topics) -> Iterator[tuple[TopicPartition, PartitionInfo]]:
    """Yield every partition of the topics together with its leader and replicas."""
    for name, topic in topics.items():
        for number, state in topic.partitions.items():
            yield TopicPartition(name, number), state


def in_batches(topic_partitions: Sequence[TopicPartition]) -> Iterator[Sequence[TopicPartition]]:
    """Split partitions into groups that the controller can change in one request."""
    return batched(topic_partitions, BATCH_PARTITIONS, strict=False)


def partition_name(topic_partition: TopicPartition) -> str:
    """Format a partition as `topic-number`, such as `orders-2`."""
    return f"{topic_partition.topic}-{topic_partition.partition}"


async def leaders_of(
    survey: Survey, topic_partitions: Iterable[TopicPartition]
) -> dict[TopicPartition, int]:
    """Return the broker id of each partition's leader.

    A partition that has no responsive leader is omitted and recorded as a failure in `survey`.
    """
    wanted = list(topic_partitions)
    topics = await describe_topics(survey, {topic_partition.topic for topic_partition in wanted})
    leaders = {}
    for topic_partition in wanted:
        if topic_partition.topic not in topics:
            continue
        state = topics[topic_partition.topic].partitions.get(topic_partition.partition)
        if state is None:
            survey.record_gap(partition_name(topic_partition), "no such partition")
        elif state.leader < 0:
            survey.record_gap(partition_name(topic_partition), "no leader")
        elif state.leader in survey.silent_brokers:
            survey.record_gap(
                partition_name(topic_partition),
                f"its leader, broker {state.leader}, is not responding",
            )
        else:
            leaders[topic_partition] = state.leader
    return leaders


async def offsets_at(
    survey: Survey,
    topic_partitions: Iterable[TopicPartition],
    timestamp_ms: int,
    *,
    read_committed: bool = False,
) -> dict[TopicPartition, FoundOffset]:
    """Return each partition's offset for a timestamp, or for EARLIEST, LATEST or MAX_TIMESTAMP.

    Partitions whose lookup fails are omitted and recorded as failures in `survey`.
    """
    try:
        leaders = await leaders_of(survey, topic_partitions)
    except ClientError as error:
        survey.record_gap("offsets", error)
        return {}
    shares: dict[int, dict[TopicPartition, int]] = {}
    for topic_partition, leader in leaders.items():
        shares.setdefault(leader, {})[topic_partition] = timestamp_ms
    answers: dict[TopicPartition, FoundOffset | ClientError] = {}

    async def ask(leader: int) -> None:
        call = partial(survey.admin.try_list_offsets, shares[leader], read_committed=read_committed)
        try:
            answers.update(await survey.request(lambda ms: call(timeout_ms=ms), leader))
        except ClientError as error:
            answers.update(dict.fromkeys(shares[leader], error))

    await asyncio.gather(*map(ask, shares))
    found = {}
    for topic_partition in leaders:
        if isinstance(answer := answers[topic_partition], ClientError):
            survey.record_gap(partition_name(topic_partition), answer)
            survey.mark_if_unresponsive(leaders[topic_partition], answer)
        else:
            found[topic_partition] = answer
    return found


async def log_ranges(
    survey: Survey, topic_partitions: Iterable[TopicPartition], *, read_committed: bool = False
) -> dict[TopicPartition, range]:
    """Return the range of readable offsets for each partition whose leader responds."""
    starts = await offsets_at(survey, topic_partitions, EARLIEST)
    ends = await offsets_at(survey, starts, LATEST, read_committed=read_committed)
    return {
        topic_partition: range(starts[topic_partition].offset, end.offset)
        for topic_partition, end in ends.items()
    }


async def first_offsets_from(
    survey: Survey, topic_partitions: Iterable[TopicPartition], timestamp_ms: int
) -> dict[TopicPartition, int]:
    """Return each partition's first offset at or after a timestamp, or its end offset if there is
    none. Partitions whose lookup fails are omitted.
    """
    found = await offsets_at(survey, topic_partitions, timestamp_ms)
    if too_late := [topic_partition for topic_partition, each in found.items() if each.offset < 0]:
        # Fetch the end offset and then repeat the timestamp lookup, so that a record that arrives
        # in between is not skipped.
        found |= await offsets_at(survey, too_late, LATEST)
        again = await offsets_at(survey, too_late, timestamp_ms)
        found |= {
            topic_partition: each for topic_partition, each in again.items() if each.offset >= 0
        }
    return {
        topic_partition: each.offset for topic_partition, each in found.items() if each.offset >= 0
    }
