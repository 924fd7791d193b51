"""Updates leaders and ISRs across the cluster when a broker starts or stops, or a disk fails."""

from __future__ import annotations

from typing import TYPE_CHECKING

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


def handle_broker_unfenced(state: ControllerState, broker_id: int) -> Iterator[MetadataRecord]:
    """Yield the metadata records that elect leaders for leaderless partitions when a broker is
    unfenced.
    """
    for topic, index, partition, rules in _affected_partitions(
        state, lambda p: p.leader == NO_LEADER
    ):

        def is_electable(replica: int, partition: PartitionImage = partition) -> bool:
            return (replica == broker_id or state.is_active(replica)) and is_directory_online(
                state, partition, replica
            )

        record = change_partition(
            topic.topic_id, index, PartitionTarget(partition), may_lead=is_electable, rules=rules
        )
        if record is not None:
            yield record


def leader_elections(
    state: ControllerState,
    is_affected: Callable[[PartitionImage], bool],
    election: Election | None,
) -> Iterator[PartitionChangeRecord]:
    """Run a leader election for each partition that `is_affected` selects, and yield the changes.

    If `election` is None, each topic's settings determine the election type.
    """
    for topic, index, partition, rules in _affected_partitions(state, is_affected):

        def is_electable(replica: int, partition: PartitionImage = partition) -> bool:
            return may_lead(state, partition, replica)

        record = change_partition(
            topic.topic_id,
            index,
            PartitionTarget(partition),
            may_lead=is_electable,
            rules=rules,
            election=election,
        )
        if record is not None:
            yield record


def awaited_brokers(state: ControllerState) -> Iterator[int]:
    """Yield the brokers for which the former controller may have postponed an unclean election.

    The metadata does not say why a broker was fenced. A late election only prolongs an outage,
    whereas an early one loses records, so this includes brokers whose sessions had expired.
    """
    for _, _, partition, rules in _affected_partitions(state, lambda p: p.leader == NO_LEADER):
        if rules.unclean:
            yield from (*partition.isr, *partition.elr)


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
    )


def _handle_replicas_offline(
    state: ControllerState,
    broker_id: int,
    is_affected: Callable[[PartitionImage], bool],
    unclean_shutdown: int | None = None,
) -> Iterator[MetadataRecord]:
    for topic, index, partition, rules in _affected_partitions(state, is_affected):

        def is_electable(replica: int, partition: PartitionImage = partition) -> bool:
            return replica != broker_id and may_lead(state, partition, replica)

        target = PartitionTarget(partition)
        target.isr = [replica for replica in partition.isr if replica != broker_id]
        record = change_partition(
            topic.topic_id,
            index,
            target,
            may_lead=is_electable,
            rules=rules,
            unclean_shutdown=unclean_shutdown,
        )
        if record is not None:
            yield record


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


def _affected_partitions(
    state: ControllerState, is_affected: Callable[[PartitionImage], bool]
) -> Iterator[tuple[TopicImage, int, PartitionImage, PartitionRules]]:
    """Yield each partition that `is_affected` selects, together with its topic's settings for ISR
    changes and leader elections.

    The settings are computed once per topic.
    """
    defaults = state.topic_defaults()
    for topic in state.image.topics.values():
        rules: PartitionRules | None = None
        for index, partition in topic.partitions.items():
            if is_affected(partition):
                if rules is None:
                    rules = state.partition_rules(topic, defaults)
                yield topic, index, partition, rules
