"""Handles CreatePartitions, and builds new partitions with manual or automatic assignments."""

from __future__ import annotations

from functools import cache, partial
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.protocol.types import ZERO_UUID
from minikafka.server.controller_core.decision import Decision
from minikafka.server.controller_core.replicas.placement import place_replicas
from minikafka.server.metadata.snapshot import partition_record
from minikafka.server.metadata.topic_image import PartitionImage
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from collections.abc import Sequence
    from uuid import UUID

    from minikafka.server.controller_core.decision import ControllerRequestContext
    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.metadata.record_types import MetadataRecord

RECORDS_PER_REQUEST = 10_000
"""The maximum number of metadata records that one controller request may produce.

All records of a request go into one batch, and followers fetch at most 8 MiB at a time.
"""
_WITHOUT_MESSAGE = (
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
)


def create_partitions(
    state: ControllerState, request: CreatePartitionsRequest, context: ControllerRequestContext
) -> Decision[CreatePartitionsResponse]:
    """Add partitions to existing topics. Errors are reported per topic.

    Raises `POLICY_VIOLATION` if the request would add too many partitions in total.
    """
    records: list[MetadataRecord] = []
    results = []
    by_name: dict[str, list[CreatePartitionsTopic]] = {}
    for topic in request.topics:
        by_name.setdefault(topic.name, []).append(topic)
    _require_few_partitions(
        state, [each[0] for each in by_name.values() if len(each) == 1], context
    )
    for name, wanted in by_name.items():
        result = CreatePartitionsTopicResult(name=name)
        try:
            if len(wanted) > 1:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "Duplicate topic name.")
            context.caller.require(Permission.ALTER_TOPIC, name)
            added = _more_partitions(state, wanted[0])
            context.charge(len(added))
        except KafkaError as error:
            result.error_code = error.code
            if error.code not in _WITHOUT_MESSAGE:
                result.error_message = error.message
        else:
            if not request.validate_only:
                records += added
        results.append(result)
    return Decision(records, CreatePartitionsResponse(results=results))


def _require_few_partitions(
    state: ControllerState,
    topics: Sequence[CreatePartitionsTopic],
    context: ControllerRequestContext,
) -> None:
    added_count = sum(
        max(0, wanted.count - len(topic.partitions))
        for wanted in topics
        if (topic := state.image.topics.get(wanted.name)) is not None
        and context.caller.may(Permission.ALTER_TOPIC, wanted.name)
    )
    if added_count > RECORDS_PER_REQUEST:
        raise KafkaError(
            ErrorCode.POLICY_VIOLATION,
            "Excessively large number of additional partitions per request.",
        )


def _more_partitions(state: ControllerState, wanted: CreatePartitionsTopic) -> list[MetadataRecord]:
    """Validate one topic of a CreatePartitions request, and return a metadata record for each new
    partition.

    Raises `KafkaError` if the partitions cannot be added.
    """
    topic = state.image.topics.get(wanted.name)
    if topic is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    present = len(topic.partitions)
    if wanted.count == present:
        raise _invalid_count(f"Topic already has {present} partition(s).")
    if wanted.count < present:
        raise _invalid_count(
            f"The topic {wanted.name} currently has {present} partition(s); "
            f"{wanted.count} would not be an increase."
        )
    if topic.name in INTERNAL_TOPICS:
        # Internal topics cannot grow.
        # See docs/design/coordinators.md#partitions-of-the-internal-topics.
        raise _invalid_count(
            f"Cannot add partitions to {topic.name}: its {present} partition(s) determine where "
            "each group or transaction is stored, so existing data would no longer be found. "
            f"Set {INTERNAL_TOPICS[topic.name]} before the topic is created."
        )
    additional = wanted.count - present
    assignments = wanted.assignments
    if assignments is not None and len(assignments) != additional:
        raise invalid_assignment(
            f"Attempted to add {additional} additional partition(s), but only "
            f"{len(assignments)} assignment(s) were specified."
        )
    replication_factor = len(next(iter(topic.partitions.values())).replicas)
    if assignments is None:
        chosen = placed_partitions(state, additional, replication_factor)
    else:
        chosen = []
        for offset, assignment in enumerate(assignments):
            replicas = assignment.broker_ids
            check_assignment(state, replicas, replication_factor)
            chosen.append(assigned_partition(state, present + offset, replicas))
    return partition_records(state, topic.topic_id, chosen, first_index=present)


def placed_partitions(
    state: ControllerState, count: int, replication_factor: int
) -> list[PartitionImage]:
    placed = place_replicas(state.image.brokers, count, replication_factor, state.random)
    if any(len(broker.log_dirs) > 1 for broker in state.image.brokers.values()):
        return [_new_partition(state, replicas) for replicas in placed]
    # If no broker has a choice of directories, partitions on the same brokers are equal and can
    # share one object.
    new_partition = cache(partial(_new_partition, state))
    return [new_partition(tuple(replicas)) for replicas in placed]


def assigned_partition(
    state: ControllerState, index: int, replicas: Sequence[int]
) -> PartitionImage:
    """Return the initial state of a new partition whose replicas the client has chosen. The caller
    must have validated `replicas` with `check_assignment`.

    Raises `INVALID_REPLICA_ASSIGNMENT` if all of the brokers are fenced or in controlled shutdown.
    """
    if not any(state.is_active(replica) for replica in replicas):
        raise invalid_assignment(
            "All brokers specified in the manual partition assignment for partition "
            f"{index} are fenced or in controlled shutdown."
        )
    return _new_partition(state, replicas)


def check_assignment(
    state: ControllerState, replicas: Sequence[int], replication_factor: int | None
) -> None:
    """Raise `INVALID_REPLICA_ASSIGNMENT` unless a client's replica list for a partition is
    non-empty and consists of distinct, registered brokers that are not fully cordoned.

    If `replication_factor` is not None, the list must also have that length.
    """
    if not replicas:
        raise invalid_assignment("The manual partition assignment includes an empty replica list.")
    ordered = sorted(replicas)
    for position, replica in enumerate(ordered):
        if replica not in state.image.brokers:
            raise invalid_assignment(
                f"The manual partition assignment includes broker {replica}, but no such broker "
                "is registered."
            )
        if state.image.brokers[replica].is_cordoned:
            raise invalid_assignment(
                f"The manual partition assignment includes broker {replica}, but all its log "
                "directories are cordoned."
            )
        if position and replica == ordered[position - 1]:
            raise invalid_assignment(
                f"The manual partition assignment includes the broker {replica} more than once."
            )
    if replication_factor is not None and len(replicas) != replication_factor:
        raise invalid_assignment(
            f"The manual partition assignment includes a partition with {len(replicas)} "
            "replica(s), but this is not consistent with previous partitions, which have "
            f"{replication_factor} replica(s)."
        )


def partition_records(
    state: ControllerState,
    topic_id: UUID,
    partitions: Sequence[PartitionImage],
    first_index: int = 0,
) -> list[MetadataRecord]:
    with_directories = state.directories_known
    return [
        partition_record(topic_id, index, partition, with_directories)
        for index, partition in enumerate(partitions, first_index)
    ]


def invalid_assignment(text: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, text)


def _invalid_count(text: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_PARTITIONS, text)


def _new_partition(state: ControllerState, replicas: Sequence[int]) -> PartitionImage:
    """Return the initial state of a new partition. The ISR consists of the replicas whose brokers
    are neither fenced nor shutting down, and the first of those replicas is the leader.
    """
    isr = [replica for replica in replicas if state.is_active(replica)]
    assert isr, "a new partition needs an active replica"
    return PartitionImage(
        replicas=list(replicas),
        directories=[choose_directory(state, replica) for replica in replicas],
        isr=isr,
        leader=isr[0],
        leader_epoch=state.first_leader_epoch,
    )


def choose_directory(state: ControllerState, broker_id: int) -> UUID:
    """Choose the log directory for a new replica on the given broker (KIP-858).

    The result is the id of the uncordoned directory with the fewest partitions, or the zero UUID if
    there is no such directory. Kafka uses the same rule, but lets the broker make the choice and
    report it.
    """
    broker = state.image.brokers[broker_id]
    cordoned = broker.cordoned_log_dirs or ()
    usable = [directory for directory in broker.log_dirs if directory not in cordoned]
    if len(usable) < 2:
        return usable[0] if usable else ZERO_UUID
    counts = state.partitions_by_directory()
    chosen = min(usable, key=lambda directory: counts[directory])
    counts[chosen] += 1
    return chosen
