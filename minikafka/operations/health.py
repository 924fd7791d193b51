"""Checks the health of a cluster's brokers, partitions, voters and log directories."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.operations.cluster import ClusterOverview, cluster_overview
from minikafka.operations.sizes import failed_replicas, log_dirs
from minikafka.operations.survey import CONTROLLER, Survey
from minikafka.operations.topics import describe_topics, partition_states
from minikafka.protocol.types import ZERO_UUID
from minikafka_client import (
    ClientError,
    LogDirDescription,
    PartitionInfo,
    QuorumDescription,
    QuorumReplica,
    Reassignment,
    ReplicaSize,
    ResourceType,
    TopicDescription,
    TopicPartition,
)

_MIN_ISR: Final = "min.insync.replicas"
_VOTER_BEHIND_MS: Final = 10_000
"""A voter counts as lagging if it has not caught up with the quorum leader for this long. The value
is five times the default of `controller.quorum.fetch.timeout.ms`.
"""


class Health(NamedTuple):
    """The result of a cluster health check.

    A partition without a leader is listed in `offline` and not as under-replicated. `not_preferred`
    lists partitions that are not led by their first replica. The partitions in `not_preferred`
    and `reassigning` do not count as faults. Neither do `nearly_full_log_dirs`. Log directories are
    given as (broker id, path) pairs. `faulty_replicas` holds the replicas that are damaged or whose
    compaction has failed, by (broker id, partition). `failed_replicas` holds the brokers whose
    replicas an unexpected exception has taken out of service, by partition.
    """

    overview: ClusterOverview
    topics: dict[str, TopicDescription]
    offline: list[TopicPartition]
    under_min_isr: list[TopicPartition]
    under_replicated: list[TopicPartition]
    not_preferred: list[TopicPartition]
    reassigning: list[TopicPartition]
    lagging_voters: list[int]
    failed_log_dirs: list[tuple[int, str]]
    full_log_dirs: Sequence[tuple[int, str]] = ()
    nearly_full_log_dirs: Sequence[tuple[int, str]] = ()
    faulty_replicas: Mapping[tuple[int, TopicPartition], ReplicaSize] = {}
    failed_replicas: Mapping[TopicPartition, set[int]] = {}

    @property
    def fenced_brokers(self) -> list[int]:
        return [broker.node_id for broker in self.overview.brokers if broker.is_fenced]

    @property
    def is_healthy(self) -> bool:
        """Whether the cluster has no offline or under-replicated partitions, fenced brokers,
        lagging voters, failed or full log directories, or faulty or failed replicas.

        Checks that could not be run do not affect the result.
        """
        partitions = self.offline or self.under_replicated
        replicas = self.faulty_replicas or self.failed_replicas
        nodes = self.fenced_brokers or self.lagging_voters or self.failed_log_dirs
        return not (partitions or replicas or nodes or self.full_log_dirs)


async def cluster_health(survey: Survey) -> Health:
    """Check the health of the whole cluster. Raises ClientError if no broker responds."""
    topics = await describe_topics(survey)
    states = dict(partition_states(topics))
    led = {p: state for p, state in states.items() if state.leader >= 0}
    short = under_replicated(states, moves={})
    min_isrs, directories = await asyncio.gather(
        _min_isrs(survey, [topic_partition.topic for topic_partition in short]), log_dirs(survey)
    )
    # Query the controller last. Without a quorum majority, that request blocks its connection.
    overview = await cluster_overview(survey)
    moves = {} if overview.controller_id is None else await _moves(survey)
    short = under_replicated(states, moves)
    if short and overview.controller_id is not None:
        short = await _still_under_replicated(survey, short, moves)
    disks = {(broker, each.path): each for broker, found in directories.items() for each in found}
    return Health(
        overview,
        topics,
        offline=[p for p in states if p not in led],
        under_min_isr=[p for p in short if len(states[p].isr) < min_isrs.get(p.topic, 1)],
        under_replicated=short,
        not_preferred=[p for p, state in led.items() if state.leader != state.replicas[0]],
        reassigning=sorted(moves),
        lagging_voters=[] if overview.quorum is None else lagging_voters(overview.quorum),
        failed_log_dirs=[key for key, each in disks.items() if each.error_code],
        full_log_dirs=[key for key, each in disks.items() if is_full(each)],
        nearly_full_log_dirs=[
            key
            for key, each in disks.items()
            if is_nearly_full(each.total_bytes, each.usable_bytes) and not is_full(each)
        ],
        faulty_replicas={
            (broker, topic_partition): replica
            for (broker, _), each in disks.items()
            for topic_partition, replica in each.replicas.items()
            if replica.repair_state or replica.compaction_error
        },
        failed_replicas=failed_replicas(directories),
    )


def replication_factor(state: PartitionInfo, move: Reassignment | None) -> int:
    """Return a partition's replication factor, not counting any replicas that a running
    reassignment is adding (KIP-352).
    """
    return len(set(state.replicas).difference(move.adding if move else ()))


def is_under_replicated(state: PartitionInfo, move: Reassignment | None) -> bool:
    """Return whether a partition's ISR is smaller than its replication factor."""
    return len(state.isr) < replication_factor(state, move)


def under_replicated(
    states: Mapping[TopicPartition, PartitionInfo], moves: Mapping[TopicPartition, Reassignment]
) -> list[TopicPartition]:
    """Return the under-replicated partitions, except for those that have no leader. A summary
    counts those as offline instead.
    """
    return [
        partition
        for partition, state in states.items()
        if state.leader >= 0 and is_under_replicated(state, moves.get(partition))
    ]


def is_nearly_full(total_bytes: int, usable_bytes: int) -> bool:
    """Return whether a disk's free space is below 10 percent and also below 2 GiB."""
    return total_bytes > 0 and usable_bytes < min(total_bytes // 10, 2 << 30)


def is_full(directory: LogDirDescription) -> bool:
    """Return whether a log directory has no space for records.

    For a file system without a size, Kafka always reports 0 of 0 bytes. minikafka's total is -1.

    See docs/design/disks.md#the-disk-space-reserve.
    """
    return directory.total_bytes != 0 and directory.usable_bytes == 0


def lagging_voters(quorum: QuorumDescription) -> list[int]:
    """Return the ids of the voters that have never fetched from the current quorum leader, have
    not caught up with it for more than ten seconds, or whose disk was replaced.

    The only voter counts as lagging while it cannot write its log.
    """
    if is_read_only(quorum):
        return [quorum.leader_id]
    now_ms = max(voter.last_caught_up_ms for voter in quorum.voters)  # This is the leader's clock.
    behind = {
        voter.replica_id
        for voter in quorum.voters
        if voter.replica_id != quorum.leader_id
        and (
            voter.log_end_offset < 0
            or now_ms - _last_seen_ms(voter) > _VOTER_BEHIND_MS
            # A voter with a full disk keeps fetching, but never catches up with a new leader.
            or (_never_caught_up(voter) and voter.log_end_offset < quorum.high_watermark)
        )
    }
    return sorted(behind.union(voters_with_new_disk(quorum)))


def is_read_only(quorum: QuorumDescription) -> bool:
    """Return whether the only voter reports that it cannot write the metadata log.

    See docs/design/disks.md#a-full-metadata-log.
    """
    voters = quorum.voters
    return len(voters) == 1 and _never_caught_up(voters[0])


def is_static(quorum: QuorumDescription) -> bool:
    """Return whether the quorum is static, which means that its voters are listed in
    `controller.quorum.voters` and cannot be added or removed at runtime.
    """
    return all(voter.directory_id == ZERO_UUID for voter in quorum.voters)


def voters_with_new_disk(quorum: QuorumDescription) -> list[int]:
    """Return the ids of the voters whose node now fetches as an observer with another directory id.

    A dynamic quorum identifies a voter by its node id and its directory id (KIP-853), so the voter
    with the old directory id will never vote again.
    """
    return sorted(
        {
            voter.replica_id
            for voter in quorum.voters
            for observer in quorum.observers
            if observer.replica_id == voter.replica_id
            and voter.directory_id not in (ZERO_UUID, observer.directory_id)
            and observer.last_fetch_ms > voter.last_fetch_ms
        }
    )


def _never_caught_up(voter: QuorumReplica) -> bool:
    return voter.last_caught_up_ms < 0 <= voter.last_fetch_ms  # Old versions report neither.


def _last_seen_ms(voter: QuorumReplica) -> int:
    """Return the time at which a quorum voter last caught up with the leader, or the time of its
    last fetch if it has never caught up.
    """
    return voter.last_caught_up_ms if voter.last_caught_up_ms >= 0 else voter.last_fetch_ms


async def _still_under_replicated(
    survey: Survey, suspects: list[TopicPartition], moves: Mapping[TopicPartition, Reassignment]
) -> list[TopicPartition]:
    """Describe the suspects again, and leave out those that have recovered.

    A reassignment that finished after the first description is missing from `moves`, so the
    replicas that it was adding looked as if they were out of sync.
    """
    names = {each.topic for each in suspects}
    try:
        topics = await describe_topics(survey.for_optional_data(), sorted(names))
    except ClientError:
        return suspects
    recovered = {
        partition
        for partition, state in partition_states(topics)
        if not is_under_replicated(state, moves.get(partition))
    }
    return [each for each in suspects if each not in recovered]


async def _moves(survey: Survey) -> Mapping[TopicPartition, Reassignment]:
    admin = survey.admin
    moves = await survey.try_request(
        "reassignments", lambda ms: admin.list_partition_reassignments(timeout_ms=ms), CONTROLLER
    )
    return moves or {}


async def _min_isrs(survey: Survey, topics: Iterable[str]) -> dict[str, int]:
    async def ask(topic: str, timeout_ms: float) -> int:
        configs = await survey.admin.describe_configs(
            ResourceType.TOPIC, topic, keys=[_MIN_ISR], timeout_ms=timeout_ms
        )
        return int(configs[_MIN_ISR].value or 1)

    return await survey.each(topics, "configs of {}".format, ask)
