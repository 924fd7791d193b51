"""Moves a member from its current assignment to its target assignment (KIP-848).

The member first revokes the partitions that it loses and confirms the revocation. It then advances
to the target's epoch and receives each new partition once no other member owns it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.modern.member import CurrentAssignment, MemberState

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from minikafka.server.coordinators.group.modern.member import Partitions, Source, Target

type Owned = Mapping[Source, Collection[int]] | None
"""The partitions that a member reports as owned in its heartbeat. None means that they have not
changed since the previous heartbeat.
"""


def reconcile(
    current: CurrentAssignment,
    target: Target,
    target_epoch: int,
    owned: Owned,
    is_free: Callable[[Source, int], bool],
) -> CurrentAssignment:
    """Move a group member's assignment one step towards its target assignment, and return the
    result.

    The result is `current` if the member has reached the target or cannot advance yet. The callback
    `is_free` returns true for a partition that no other member owns.
    """
    epoch = current.epoch
    if current.state is MemberState.STABLE and epoch == target_epoch:
        return current
    if current.state is MemberState.UNREVOKED_PARTITIONS and _owns_any(owned, current.revoking):
        return current
    kept, revoking = _split(current, target)
    if revoking and _owns_any(owned, revoking):
        return CurrentAssignment(epoch, epoch, MemberState.UNREVOKED_PARTITIONS, kept, revoking)
    waits = False
    for source, indexes in target.items():
        had = current.partitions.get(source, {})
        for index in indexes:
            if index in had:
                continue
            if is_free(source, index):
                kept.setdefault(source, {})[index] = target_epoch
            else:
                waits = True
    state = MemberState.UNRELEASED_PARTITIONS if waits else MemberState.STABLE
    reached = CurrentAssignment(target_epoch, current.epoch, state, kept)
    if reached._replace(previous_epoch=current.previous_epoch) == current:
        return current
    return reached


def drop_topics(
    current: CurrentAssignment, subscribed: Collection[Source], owned: Owned
) -> CurrentAssignment:
    """Return a group member's assignment with the partitions of unsubscribed topics revoked.

    The partitions are revoked even if the group has no new target assignment yet or the member is
    still revoking other partitions.
    """
    wanted = {each: list(had) for each, had in current.partitions.items() if each in subscribed}
    kept, dropped = _split(current, wanted)
    if not dropped:
        return current
    if not _owns_any(owned, dropped):
        return current._replace(partitions=kept)
    for source, epochs in current.revoking.items():
        dropped.setdefault(source, {}).update(epochs)
    return current._replace(
        state=MemberState.UNREVOKED_PARTITIONS,
        partitions=kept,
        revoking=dropped,
    )


def _split(
    current: CurrentAssignment, target: Target
) -> tuple[dict[Source, dict[int, int]], dict[Source, dict[int, int]]]:
    """Split the member's partitions into those that it keeps and those that it must revoke."""
    kept: dict[Source, dict[int, int]] = {}
    revoking: dict[Source, dict[int, int]] = {}
    for source, epochs in current.partitions.items():
        wanted = set(target.get(source, ()))
        for index, epoch in epochs.items():
            side = kept if index in wanted else revoking
            side.setdefault(source, {})[index] = epoch
    return kept, revoking


def _owns_any(owned: Owned, partitions: Partitions) -> bool:
    """Return whether a group member still owns any partition in `partitions`.

    `owned` is the list of partitions in the member's heartbeat. If it is None, the member has
    reported no change and is assumed to own all of `partitions`.
    """
    if owned is None:
        return bool(partitions)
    return any(
        not epochs.keys().isdisjoint(owned.get(source, ())) for source, epochs in partitions.items()
    )
