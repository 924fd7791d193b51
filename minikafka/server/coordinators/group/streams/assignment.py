"""Starts new epochs of a streams group and computes their target assignments."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.coordinators.group.assignors import sticky
from minikafka.server.coordinators.group.modern import membership, target_assignment
from minikafka.server.coordinators.group.state import INITIAL_DELAY
from minikafka.server.coordinators.group.streams.group import (
    NOT_VALIDATED,
    AssignmentConfigs,
    StreamsGroup,
)
from minikafka.server.coordinators.group.streams.records import ACTIVE, STANDBY

if TYPE_CHECKING:
    from minikafka.server.coordinators.decision import CurrentTime
    from minikafka.server.coordinators.group.assignors.model import Computation
    from minikafka.server.coordinators.group.modern.group_draft import GroupDraft
    from minikafka.server.coordinators.group.modern.member import Target
    from minikafka.server.coordinators.group.state import GroupsState


def begin_epoch_if_changed(
    state: GroupsState, draft: GroupDraft[StreamsGroup], *, has_member_changed: bool
) -> None:
    """Start a new group epoch if a streams group's members, topics or assignment configs have
    changed.
    """
    group = draft.group
    assert group.topology is not None, "a streams group with members must have a topology"
    is_ready = group.configured(state.topics).obstacle is None
    validated = group.topology.epoch if is_ready else NOT_VALIDATED
    configs = AssignmentConfigs(
        state.configs.number(group.group_id, "streams.num.standby.replicas"),
        state.configs.value(group.group_id, "streams.rack.aware.assignment.tags"),
    )
    if (
        has_member_changed
        or (validated, configs) != (group.validated_topology_epoch, group.assignment_configs)
        or membership.have_topics_changed(state, group)
    ):
        value = group.epoch_value(group.epoch + 1, group.hash_topics(state.topics))
        value.validated_topology_epoch = validated
        value.last_assignment_configs = configs.to_record()
        draft.set(group.kind.records.epoch_key, value)


def begin_initial_delay(state: GroupsState, group_id: str, now: CurrentTime) -> None:
    """Delay the first assignment of an empty streams group by `streams.initial.rebalance.delay.ms`.

    More members are likely to join, and moving a task is expensive because its state has to be
    restored.
    """
    key = (INITIAL_DELAY, group_id)
    delay_ms = state.configs.number(group_id, "streams.initial.rebalance.delay.ms")
    if delay_ms and state.timer.due(key) is None:
        state.timer.schedule(key, now.monotonic_ms + delay_ms)


def assign_if_due(
    state: GroupsState, draft: GroupDraft[StreamsGroup], now: CurrentTime
) -> str | None:
    """Start the streams group's target assignment if a new one is due.

    Return an explanation for the members if the assignment is delayed, and None otherwise.
    """
    group_id = draft.group.group_id
    if state.timer.due((INITIAL_DELAY, group_id)) is not None:
        return "Assignment delayed due to the configured initial rebalance delay."
    if target_assignment.is_due(state, draft.group, now):
        target_assignment.start(state, draft, _targets, now)
    if draft.group.epoch <= draft.group.assignment_epoch:
        return None
    if target_assignment.is_in_progress(state, group_id):
        return "Assignment calculation is in progress."
    return "Assignment delayed due to the configured assignment interval."


def _targets(state: GroupsState, group: StreamsGroup) -> Computation[dict[str, Target]]:
    """Run the sticky assignor and return each member's target assignment.

    No tasks are assigned while the group's topics are missing or have incompatible partition
    counts.
    """
    assert group.topology is not None, "a streams group with members must have a topology"
    subtopologies = group.topology.subtopologies
    counts = group.configured(state.topics).task_counts
    tasks = [(index, name) for name, count in counts.items() for index in range(count)]
    stateful = [task for task in tasks if subtopologies[task[1]].state_changelog_topics]
    offsets = state.task_offsets[group.group_id]
    threads, restored = {}, {}
    for member_id, member in group.members.items():
        thread = _thread(member.metadata.process_id, group.targets.get(member_id, {}))
        reported = offsets.of(member_id).offsets
        threads[member_id] = thread
        restored[member_id] = {(t.partition, t.subtopology_id): t.offset for t in reported}
        yield 1 + len(thread.active) + len(thread.standby) + len(reported)
    standby_count = group.assignment_configs.standby_count
    assigned = yield from sticky.assign(threads, tasks, stateful, standby_count, restored)
    targets = {}
    for member_id, thread in assigned.items():
        targets[member_id] = _target(thread)
        yield len(thread.active) + len(thread.standby)
    return targets


def _thread(process_id: str, target: Target) -> sticky.StreamThread:
    thread = sticky.StreamThread(process_id, [], [])
    for (role, subtopology_id), indexes in target.items():
        tasks = thread.active if role == ACTIVE else thread.standby
        tasks.extend((index, subtopology_id) for index in indexes)
    return thread


def _target(thread: sticky.StreamThread) -> Target:
    target: Target = {}
    for role, tasks in ((ACTIVE, thread.active), (STANDBY, thread.standby)):
        for index, subtopology_id in sorted(tasks):
            target.setdefault((role, subtopology_id), []).append(index)
    return target
