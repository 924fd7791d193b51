"""Reconciles a streams group's member so that its tasks change their roles in place.

Kafka Streams keeps a task's state stores open only if a single heartbeat response both removes the
old role and grants the new one. Otherwise, it must restore in-memory stores from their changelogs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.modern import membership
from minikafka.server.coordinators.group.streams.records import ACTIVE, STANDBY

if TYPE_CHECKING:
    from minikafka.server.coordinators.group.modern.member import (
        CurrentAssignment,
        ModernMember,
        Partitions,
        Target,
    )
    from minikafka.server.coordinators.group.modern.reconciliation import Owned
    from minikafka.server.coordinators.group.streams.group import StreamsGroup


def next_assignment(group: StreamsGroup, member: ModernMember, owned: Owned) -> CurrentAssignment:
    """Return a member's tasks after one reconciliation step towards its target assignment.

    A standby task that is being promoted runs until the active task replaces it. An active task
    that is being demoted becomes a standby at once, but its revocation must still be confirmed.
    """
    current = member.assignment
    if member.has_reached(group.assignment_epoch):
        return current
    target = membership.target_of(group, member)
    promoted = _changing_role(current.partitions, STANDBY, target, ACTIVE)
    interim = {source: list(indexes) for source, indexes in target.items()}
    for name, index in promoted:
        interim.setdefault((STANDBY, name), []).append(index)
    reached = membership.next_assignment(group, member, interim, _with_promotions(owned, current))
    if reached is current:
        return current
    tasks = {source: dict(epochs) for source, epochs in reached.partitions.items()}
    for name, index in promoted:
        if index in tasks.get((ACTIVE, name), ()):
            del tasks[STANDBY, name][index]
    for name, index in _changing_role(reached.revoking, ACTIVE, target, STANDBY):
        tasks.setdefault((STANDBY, name), {})[index] = reached.epoch
    return reached._replace(partitions={source: each for source, each in tasks.items() if each})


def _with_promotions(owned: Owned, current: CurrentAssignment) -> Owned:
    """Count the standby tasks that a member reports, but is no longer assigned, as active too.

    The member may not have applied a promotion yet. If that task moves on, no other thread of the
    same process may get it until the member has closed it.
    """
    if owned is None:
        return None
    counted = dict(owned)
    for (role, name), indexes in owned.items():
        if role == STANDBY:
            unassigned = set(indexes).difference(current.partitions.get((role, name), ()))
            counted[ACTIVE, name] = unassigned.union(owned.get((ACTIVE, name), ()))
    return counted


def _changing_role(held: Partitions, old: str, target: Target, new: str) -> list[tuple[str, int]]:
    """Return the tasks that have the role `old` in `held` and the role `new` in `target`."""
    return [
        (name, index)
        for (role, name), epochs in held.items()
        if role == old
        for index in sorted(epochs.keys() & target.get((new, name), ()))
    ]
