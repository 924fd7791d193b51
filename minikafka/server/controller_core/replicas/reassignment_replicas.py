"""Computes a partition's replica lists before, during and after a reassignment (KIP-455).

During a reassignment, the replica list contains the target replicas followed by the replicas to be
removed. The reassignment is complete when all added replicas are in sync and at least one in-sync
replica remains.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.metadata.topic_image import PartitionImage


class Plan(NamedTuple):
    """The full replica list during a reassignment, and the replicas being added and removed."""

    replicas: list[int]
    adding: list[int]
    removing: list[int]


def plan(partition: PartitionImage, target: Sequence[int]) -> Plan:
    """Compute the replica lists for a reassignment of a partition to the `target` replicas,
    replacing any reassignment in progress.

    A replica counts as added if the partition did not have it before the reassignment in progress
    began. Kafka compares the target with the current replicas instead. In Kafka, a reassignment
    back to the original replicas therefore never completes.
    """
    removing = sorted(set(partition.replicas).difference(target))
    return Plan(
        [*target, *removing],
        adding=sorted(set(target).difference(original_replicas(partition))),
        removing=removing,
    )


def complete(
    replicas: Sequence[int], adding: Sequence[int], removing: Sequence[int], isr: Sequence[int]
) -> tuple[list[int], list[int]] | None:
    """Return the final replicas and ISR if the reassignment can complete now, otherwise None.

    A reassignment that removes more replicas than it adds waits until all remaining replicas are in
    sync.
    """
    if not adding and not removing:
        return None
    remaining = [replica for replica in replicas if replica not in removing]
    in_sync = [replica for replica in isr if replica not in removing]
    must_be_in_sync = remaining if len(adding) < len(removing) else adding
    if not in_sync or not remaining or not set(must_be_in_sync) <= set(in_sync):
        return None
    return remaining, in_sync


def original_replicas(partition: PartitionImage) -> list[int]:
    return [r for r in partition.replicas if r not in partition.adding_replicas]


def target_replication_factor(partition: PartitionImage) -> int:
    """Return the replication factor that the partition has once any reassignment completes."""
    return len(set(partition.replicas).difference(partition.removing_replicas))
