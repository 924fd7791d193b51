"""Makes the assignments of the small simulated groups pause as those of large groups do."""

from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import Any, Final
from unittest.mock import patch

from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard
from minikafka.server.coordinators.group.modern import target_assignment
from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
from minikafka.server.coordinators.group.modern.pending_assignment import PendingAssignment
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import pick

BRANCHES: Final = (
    "assignment paused",
    "group changed during a paused assignment",
    "coordinator replaced during a paused assignment",
)
MEMBERS_ONLY: Final = "only members get a target assignment"
DISJOINT_TARGETS: Final = "no partition is in two targets of a consumer group"
_PAUSING_SHARE: Final = 0.5
_STALLING_SHARE: Final = 0.3
_LONGEST_STALL_S: Final = 1.5
"""Some assignments stall for up to this long, so that faults and other members can interfere."""


def pause_assignments(cluster: SimCluster) -> Iterator[AbstractContextManager[object]]:
    """Yield the patches that split assignments into tiny steps. Some seeds get none."""
    random, findings = cluster.loop.stream("paused assignments").random, cluster.findings
    if random() >= _PAUSING_SHARE:
        return
    paused: dict[str, float] = {}  # The time until which each group's assignment stalls.

    def advance(original: Any, pending: Any, draft: Any, *args: Any) -> bool:
        group = draft.group
        if group.epoch > pending.epoch:
            findings.reach("group changed during a paused assignment")
        if cluster.loop.now < paused.get(group.group_id, 0):
            return False
        is_done: bool = original(pending, draft, *args)
        if group.kind.name == "consumer":
            _check_disjoint(cluster, draft.group)
        if is_done:
            paused.pop(group.group_id, None)
        elif group.group_id not in paused:
            stall_s = random() * _LONGEST_STALL_S if random() < _STALLING_SHARE else 0
            paused[group.group_id] = cluster.loop.now + stall_s
            findings.reach("assignment paused")
        return is_done

    def on_loaded(original: Any, shard: GroupCoordinatorShard, now: Any) -> None:
        original(shard, now)
        for group_id in paused.keys() & shard.state.modern_groups.keys():
            del paused[group_id]
            findings.reach("coordinator replaced during a paused assignment")

    def set_target(original: Any, draft: Any, member_id: str, target: Any) -> None:
        findings.require(member_id in draft.group.members, MEMBERS_ONLY, f"{member_id} has left")
        original(draft, member_id, target)

    yield patch.multiple(
        target_assignment,
        HEARTBEAT_EFFORT=pick(random, (1, 100)),
        STEP_EFFORT=pick(random, (10, 50)),
        STEP_INTERVAL_MS=pick(random, (5, 30)),
    )
    yield wrap(PendingAssignment, "advance", advance)
    yield wrap(GroupCoordinatorShard, "on_loaded", on_loaded)
    yield wrap(GroupDraft, "set_target", set_target)


def _check_disjoint(cluster: SimCluster, group: Any) -> None:
    listed = [
        (topic_id, index)
        for target in group.targets.values()
        for topic_id, indexes in target.items()
        for index in indexes
    ]
    cluster.findings.require(len(listed) == len(set(listed)), DISJOINT_TARGETS, group.group_id)
