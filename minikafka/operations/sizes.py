"""Reports what the log directories contain: disk usage by topic, and damaged or failed replicas."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from minikafka.operations.cluster import list_brokers
from minikafka.operations.survey import Survey
from minikafka.operations.topics import partition_name
from minikafka_client import LogDirDescription, TopicPartition

LogDirs = Mapping[int, Sequence[LogDirDescription]]


class TopicSize(NamedTuple):
    """The disk usage of a topic.

    `size_bytes` counts all replicas. `one_copy_bytes` counts only the largest replica of each
    partition.
    """

    topic: str
    size_bytes: int
    one_copy_bytes: int
    partitions: int
    replicas: int


async def log_dirs(
    survey: Survey, broker_ids: Iterable[int] | None = None
) -> dict[int, list[LogDirDescription]]:
    """Return the log directories of the given brokers, or of all brokers.

    Brokers that are down or do not respond are omitted and recorded as failures in `survey`.
    """
    brokers = await survey.try_request("brokers", lambda _: list_brokers(survey)) or []
    fenced = {broker.node_id for broker in brokers if broker.is_fenced}
    wanted = [broker.node_id for broker in brokers] if broker_ids is None else list(broker_ids)
    for broker_id in sorted(fenced.intersection(wanted)):
        survey.record_gap(f"broker {broker_id}", "not running")
    return await survey.each_broker(
        [broker_id for broker_id in wanted if broker_id not in fenced],
        lambda broker_id, ms: survey.admin.describe_log_dirs(broker_id, timeout_ms=ms),
    )


def cordoned_brokers(directories: LogDirs) -> frozenset[int]:
    """Return the brokers whose working directories are all cordoned against new replicas."""
    return frozenset(
        broker_id
        for broker_id, of_broker in directories.items()
        if {each.is_cordoned for each in of_broker if not each.error_code} == {True}
    )


def damaged_replicas(directories: LogDirs) -> dict[TopicPartition, set[int]]:
    """Return the brokers that report their replica as damaged, by partition."""
    damaged: dict[TopicPartition, set[int]] = {}
    for broker_id, of_broker in directories.items():
        for directory in of_broker:
            for topic_partition, replica in directory.replicas.items():
                if replica.repair_state:
                    damaged.setdefault(topic_partition, set()).add(broker_id)
    return damaged


def failed_replicas(directories: LogDirs) -> dict[TopicPartition, set[int]]:
    """Return the brokers that report their replica as failed, by partition.

    Such a replica is offline and lists no log, like a lost one, but it has all its records.
    """
    failed: dict[TopicPartition, set[int]] = {}
    for broker_id, of_broker in directories.items():
        for directory in of_broker:
            for topic_partition in sorted(directory.failed_replicas):
                failed.setdefault(topic_partition, set()).add(broker_id)
    return failed


def record_unknown_sizes(
    survey: Survey, directories: LogDirs, is_wanted: Callable[[TopicPartition], bool]
) -> None:
    """Record each wanted replica that has no size because it has failed as a gap in `survey`."""
    for broker_id, of_broker in directories.items():
        for directory in of_broker:
            for each in sorted(directory.failed_replicas.difference(directory.replicas)):
                if is_wanted(each):
                    subject = f"{partition_name(each)} on broker {broker_id}"
                    survey.record_gap(subject, "the replica has failed, and is being retried")


def topic_sizes(directories: LogDirs) -> list[TopicSize]:
    """Return the disk usage of each topic that has replicas in the given log directories, largest
    first.
    """
    topics: dict[str, dict[int, list[int]]] = {}
    for of_broker in directories.values():
        for directory in of_broker:
            for (topic, partition), replica in directory.replicas.items():
                topics.setdefault(topic, {}).setdefault(partition, []).append(replica.size_bytes)
    sizes = [
        TopicSize(
            topic,
            size_bytes=sum(map(sum, partitions.values())),
            one_copy_bytes=sum(map(max, partitions.values())),
            partitions=len(partitions),
            replicas=sum(map(len, partitions.values())),
        )
        for topic, partitions in topics.items()
    ]
    return sorted(sizes, key=lambda size: (-size.size_bytes, size.topic))
