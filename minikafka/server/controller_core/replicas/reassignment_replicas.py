"""The replicas of a partition before, during and after a reassignment (KIP-455).

During it the partition has the target replicas, in their order, and then those to be removed. It is
complete when all added replicas are in sync and an in-sync one remains.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.metadata.topic_image import PartitionImage


class Plan(NamedTuple):
    """All `replicas` during the reassignment, and which of them are added and removed."""

    replicas: list[int]
    adding: list[int]
    removing: list[int]


def plan(partition: PartitionImage, target: Sequence[int]) -> Plan:
    """The reassignment to these replicas, which may replace one that is not complete.

    Added are those that the partition did not have before the first one began. (Kafka compares with
    the present replicas, so that a reassignment back to the old ones never completes.)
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
    """Replicas and ISR after the reassignment; None when there is none, or it is not complete.

    One that removes more replicas than it adds waits for all that remain to be in sync.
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
    """The replicas from before the reassignment."""
    return [r for r in partition.replicas if r not in partition.adding_replicas]


def target_replication_factor(partition: PartitionImage) -> int:
    """The replication factor, after the reassignment if there is one."""
    return len(set(partition.replicas).difference(partition.removing_replicas))
