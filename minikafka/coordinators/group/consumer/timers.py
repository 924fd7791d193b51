"""Deadlines of consumer groups: silent members, members that give nothing up, searches for topics.

A deadline is not taken back when it is met: what falls due is looked at by what is true then. So an
append that fails leaves nobody unwatched.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.coordinators.group.consumer import migration, topic_patterns
from minikafka.coordinators.group.consumer.member import MemberState
from minikafka.coordinators.group.consumer.membership import schedule_rebalance_timeout
from minikafka.coordinators.group.log_lines import REBALANCE_TIMED_OUT, SESSION_TIMED_OUT
from minikafka.coordinators.group.state import PATTERNS, REBALANCE, SESSION

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.coordinators.decision import CurrentTime, Decision
    from minikafka.coordinators.group.consumer.group import ConsumerGroup
    from minikafka.coordinators.group.state import GroupsState
    from minikafka.coordinators.timer import Key

_RETRY_MS = 1000
"""How long after a failed append a member is taken out again."""


def watch_members(state: GroupsState, group: ConsumerGroup, now_ms: int) -> None:
    """The group has just been loaded: from now on its members must show that they live."""
    for member in group.members.values():
        state.extend_consumer_session(group.group_id, member, now_ms)
        if member.assignment.state is MemberState.UNREVOKED_PARTITIONS:
            schedule_rebalance_timeout(state, group.group_id, member, now_ms)


def take_due(state: GroupsState, group: ConsumerGroup, now: CurrentTime) -> list[Key]:
    """What else is due in a group: members that go together make one epoch."""
    group_id = group.group_id
    due: list[Key] = [(PATTERNS, group_id)]
    due += [(kind, group_id, each) for each in group.members for kind in (SESSION, REBALANCE)]
    return [key for key in due if state.timer.take(key, now.monotonic_ms)]


def expire(state: GroupsState, keys: Iterable[Key], decision: Decision, now: CurrentTime) -> None:
    """Do what is due in one group."""
    gone: dict[str, None] = {}
    searches = False
    group_id = ""
    for key in keys:
        group_id = key[1]
        if key[0] == PATTERNS:
            searches = True
        elif key[0] in (SESSION, REBALANCE) and _is_out(state.consumer_groups[group_id], key):
            gone[key[2]] = None
            host = state.consumer_groups[group_id].members[key[2]].metadata.client_host
            line = SESSION_TIMED_OUT if key[0] == SESSION else REBALANCE_TIMED_OUT
            decision.log(line, group_id, key[2], host)
            state.timer.schedule(key, now.monotonic_ms + _RETRY_MS)
    if gone:
        migration.remove_members(state, state.consumer_groups[group_id], gone, decision, now)
    if searches and gone:
        # One change at a time: it goes on with what the group is then.
        topic_patterns.schedule_next_piece(state, group_id, now)
    elif searches:
        topic_patterns.continue_search(state, group_id, decision, now)


def _is_out(group: ConsumerGroup, key: Key) -> bool:
    member = group.members.get(key[2])
    if member is None:
        return False
    is_revoking = member.assignment.state is MemberState.UNREVOKED_PARTITIONS
    return key[0] == SESSION or member.is_classic or is_revoking
