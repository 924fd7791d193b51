"""Decides whether a broker's replicas are in sync, so that the next node may be stopped.

The probe scans the node's metadata in time slices. It does not remember that it has passed, so a
broker that falls out of an ISR later also holds back evictions. Stale metadata could still list a
broker in its ISRs. The node must therefore have applied its own registration, which removes the
previous process from them, and must have caught up since it last found the quorum's leader.

This module does no I/O. See docs/design/tools.md#probes.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Final

from minikafka.protocol.ids import NO_LEADER
from minikafka.text.wording import counted, some_of

if TYPE_CHECKING:
    from collections.abc import Container, Iterable

    from minikafka.runtime.slices import Steps
    from minikafka.server.metadata.image import MetadataImage, PartitionImage
    from minikafka.server.replication.repair.damaged_replica import DamagedReplica

_NAMES_MAX: Final = 3
"""The number of partitions that the text names for each kind of problem."""


class _Problem(Enum):
    """Why a replica does not count as a copy of its partition. Each value is a message."""

    NO_LEADER = (
        "no leader for {count} ({names}); start the stopped brokers that have replicas, unless "
        "they were emptied or restored, or give up their records by naming them after `--lost` in "
        "`minikafka partitions elect TOPIC --unclean`"
    )
    DAMAGED = "waiting for an intact copy of {count} ({names}); see `minikafka doctor`"
    NOT_IN_ISR = "not in the ISR of {count} ({names})"


def awaited_copies(repairs: Iterable[DamagedReplica]) -> Steps[set[tuple[str, int]]]:
    """Return the topic and index of each damaged replica that another replica can repair."""
    awaited = set()
    for each in repairs:
        if each.awaits_copy():
            awaited.add((each.partition.topic, each.partition.index))
        yield
    return awaited


def out_of_sync_reason(
    image: MetadataImage,
    broker_id: int,
    broker_epoch: int,
    awaited: Container[tuple[str, int]],
) -> Steps[str | None]:
    """Return one line that says what a broker's replicas lack, or None if all are in sync.

    `broker_epoch` is that of the running process. `awaited` is the result of `awaited_copies`.
    """
    registered = image.brokers.get(broker_id)
    if registered is None or registered.epoch != broker_epoch:
        # The ISRs may still list the previous process, whose disk may have been replaced.
        return "waiting for the cluster metadata to show this broker's registration"
    counts = dict.fromkeys(_Problem, 0)
    names: dict[_Problem, list[str]] = {problem: [] for problem in _Problem}
    for topic in list(image.topics.values()):
        for index in list(topic.partitions):
            is_awaiting = (topic.name, index) in awaited
            if problem := _problem(topic.partitions[index], broker_id, awaits_copy=is_awaiting):
                counts[problem] += 1
                if counts[problem] <= _NAMES_MAX:
                    names[problem].append(f"{topic.name}-{index}")
            yield
    texts = (
        problem.value.format(
            count=counted(count, "partition"), names=some_of(names[problem], _NAMES_MAX, count)
        )
        for problem, count in counts.items()
        if count
    )
    return "; ".join(texts) or None


def _problem(partition: PartitionImage, broker_id: int, *, awaits_copy: bool) -> _Problem | None:
    # A reassignment keeps the old replicas until the new ones are in sync, which may take hours.
    if broker_id not in partition.replicas or broker_id in partition.adding_replicas:
        return None
    if partition.leader == NO_LEADER:
        return _Problem.NO_LEADER
    if awaits_copy:
        return _Problem.DAMAGED
    return None if broker_id in partition.isr else _Problem.NOT_IN_ISR
