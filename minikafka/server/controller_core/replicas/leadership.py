"""Updates leaders and ISRs across the cluster when a broker starts or stops, or a disk fails.

A partition whose decision raises an exception is skipped if that is safe, so that it cannot end the
failovers of the others. `periodic_tasks` then repeats its election.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, TypeVar

from minikafka.server.controller_core.replicas.partition_change import (
    PartitionTarget,
    change_partition,
)
from minikafka.server.metadata.directory_ids import is_online_directory
from minikafka.server.metadata.topic_image import NO_LEADER

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator
    from uuid import UUID

    from minikafka.protocol.records.metadata.partition_change_record import PartitionChangeRecord
    from minikafka.server.controller_core.replicas.partition_change import Election, PartitionRules
    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.metadata.record_types import MetadataRecord
    from minikafka.server.metadata.topic_image import PartitionImage, TopicImage

T = TypeVar("T")


def handle_broker_unfenced(state: ControllerState, broker_id: int) -> Iterator[MetadataRecord]:
    """Return the metadata records that elect leaders for leaderless partitions when a broker is
    unfenced.
    """

    def elect(
        topic: TopicImage, index: int, partition: PartitionImage, rules: PartitionRules
    ) -> PartitionChangeRecord | None:
        def is_electable(replica: int) -> bool:
            return (replica == broker_id or state.is_active(replica)) and is_directory_online(
                state, partition, replica
            )

        return change_partition(
            topic.topic_id, index, PartitionTarget(partition), may_lead=is_electable, rules=rules
        )

    return _decide_each(state, _is_leaderless, elect)


def leader_elections(
    state: ControllerState,
    is_affected: Callable[[PartitionImage], bool],
    election: Election | None,
) -> Iterator[PartitionChangeRecord]:
    """Run a leader election for each partition that `is_affected` selects, and yield the changes.

    If `election` is None, each topic's settings determine the election type.
    """

    def elect(
        topic: TopicImage, index: int, partition: PartitionImage, rules: PartitionRules
    ) -> PartitionChangeRecord | None:
        return change_partition(
            topic.topic_id,
            index,
            PartitionTarget(partition),
            may_lead=partial(may_lead, state, partition),
            rules=rules,
            election=election,
        )

    return _decide_each(state, is_affected, elect)


def skipped_failovers(state: ControllerState) -> Iterator[PartitionChangeRecord]:
    """Yield the records that move the leaderships that fenced or unregistered brokers have kept."""
    leaders = {partition.leader for _, _, partition in state.image.partitions()} - {NO_LEADER}
    for leader in sorted(leaders):
        if leader not in state.image.brokers or state.image.brokers[leader].fenced:
            yield from _handle_replicas_offline(state, leader, partial(_is_led_by, leader))


def _is_led_by(broker_id: int, partition: PartitionImage) -> bool:
    return partition.leader == broker_id


def _is_leaderless(partition: PartitionImage) -> bool:
    return partition.leader == NO_LEADER


def awaited_brokers(state: ControllerState) -> Iterator[int]:
    """Yield the brokers for which the former controller may have postponed an unclean election.

    The metadata does not say why a broker was fenced. A late election only prolongs an outage,
    whereas an early one loses records, so this includes brokers whose sessions had expired.
    """

    def awaited(
        topic: TopicImage, index: int, partition: PartitionImage, rules: PartitionRules
    ) -> list[int] | None:
        return [*partition.isr, *partition.elr] if rules.unclean else None

    for broker_ids in _decide_each(state, _is_leaderless, awaited):
        yield from broker_ids


def handle_broker_offline(
    state: ControllerState, broker_id: int, *, unclean: bool = False
) -> Iterator[MetadataRecord]:
    """Return the metadata records that remove a broker from every ISR and elect new leaders for the
    partitions that it led.

    Set `unclean` if the broker has returned after an unclean shutdown. It may have lost unflushed
    records, so it is also removed from the eligible leader replicas.
    """
    return _handle_replicas_offline(
        state,
        broker_id,
        lambda p: broker_id in p.isr or (unclean and broker_id in p.elr),
        unclean_shutdown=broker_id if unclean else None,
        # A replica that may have lost records must not stay eligible while others have them.
        may_skip=lambda p: not unclean or len(p.replicas) == 1,
    )


def handle_directories_offline(
    state: ControllerState, broker_id: int, directories: Collection[UUID]
) -> Iterator[MetadataRecord]:
    """Return the metadata records that remove a broker from the ISRs of the partitions in its
    failed log directories, and elect new leaders where necessary.
    """
    return _handle_replicas_offline(
        state,
        broker_id,
        lambda p: broker_id in p.isr and p.directory_of(broker_id) in directories,
        may_skip=lambda p: False,  # The broker repeats its report until it is accepted.
    )


def _handle_replicas_offline(
    state: ControllerState,
    broker_id: int,
    is_affected: Callable[[PartitionImage], bool],
    unclean_shutdown: int | None = None,
    may_skip: Callable[[PartitionImage], bool] = lambda partition: True,
) -> Iterator[PartitionChangeRecord]:
    def remove(
        topic: TopicImage, index: int, partition: PartitionImage, rules: PartitionRules
    ) -> PartitionChangeRecord | None:
        def is_electable(replica: int) -> bool:
            return replica != broker_id and may_lead(state, partition, replica)

        target = PartitionTarget(partition)
        target.isr = [replica for replica in partition.isr if replica != broker_id]
        return change_partition(
            topic.topic_id,
            index,
            target,
            may_lead=is_electable,
            rules=rules,
            unclean_shutdown=unclean_shutdown,
        )

    return _decide_each(state, is_affected, remove, may_skip)


def may_lead(state: ControllerState, partition: PartitionImage, replica: int) -> bool:
    """Return whether a replica is able to lead: its broker is neither fenced nor shutting down, and
    its log directory is online. ISR membership is not checked.
    """
    return state.is_active(replica) and is_directory_online(state, partition, replica)


def is_directory_online(state: ControllerState, partition: PartitionImage, replica: int) -> bool:
    directory = partition.directory_of(replica)
    if directory is None:
        return True
    return is_online_directory(directory, state.image.brokers[replica].log_dirs)


def _decide_each(
    state: ControllerState,
    is_affected: Callable[[PartitionImage], bool],
    decide: Callable[[TopicImage, int, PartitionImage, PartitionRules], T | None],
    may_skip: Callable[[PartitionImage], bool] = lambda partition: True,
) -> Iterator[T]:
    """Call `decide` for each partition that `is_affected` selects, and yield the results that are
    not None.

    It also gets the topic's settings for ISR changes and elections, which are computed once.
    """
    defaults = state.topic_defaults()
    for topic in state.image.topics.values():
        rules: PartitionRules | None = None
        for index, partition in topic.partitions.items():
            if is_affected(partition):
                try:
                    rules = rules or state.partition_rules(topic, defaults)
                    result = decide(topic, index, partition, rules)
                except Exception as error:
                    if not may_skip(partition):
                        raise
                    state.skip(topic.topic_id, index, error)
                    continue
                if result is not None:
                    yield result
