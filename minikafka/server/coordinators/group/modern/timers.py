"""The session and rebalance timeouts of the members of consumer, share and streams groups.

A timer is not cancelled when the member meets its deadline. Instead, the member's state is checked
when the timer fires. A failed append therefore never leaves a member without a timer.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.server.coordinators.group.log_lines import REBALANCE_TIMED_OUT, SESSION_TIMED_OUT
from minikafka.server.coordinators.group.modern.member import MemberState
from minikafka.server.coordinators.group.modern.membership import schedule_rebalance_timeout
from minikafka.server.coordinators.group.state import REBALANCE, SESSION

if TYPE_CHECKING:
    from minikafka.server.coordinators.decision import Decision
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.state import GroupsState
    from minikafka.server.coordinators.timer import Key

_RETRY_MS = 1000
"""The delay before a member's removal is retried if its records could not be appended."""
_REMOVED_TOPICS_MAX = 10_000
"""The total number of subscribed topics after which no more members are removed in one step."""


def watch_members(state: GroupsState, group: ModernGroup[Any], now_ms: int) -> None:
    """Start the session and rebalance timers of a newly loaded group's members."""
    for member in group.members.values():
        state.extend_modern_session(group, member, now_ms)
        if member.assignment.state is MemberState.UNREVOKED_PARTITIONS:
            schedule_rebalance_timeout(state, group.group_id, member, now_ms)


def overdue_members(
    state: GroupsState, group: ModernGroup[Any], expired: Key, decision: Decision, now_ms: int
) -> dict[str, None]:
    """Return the members of `group` whose session timeout or rebalance timeout has expired.

    `expired` is the key of the timer that has just fired. The caller removes all these members
    together, so that the group epoch increases only once. If they have very many topics, some
    members are left to their own timers.
    """
    overdue: dict[str, None] = {}
    topic_count = 0
    for member_id, member in group.members.items():
        if topic_count >= _REMOVED_TOPICS_MAX and member_id != expired[-1]:
            continue
        must_rebalance = (
            member.is_classic or member.assignment.state is MemberState.UNREVOKED_PARTITIONS
        )
        for kind, counts in ((SESSION, True), (REBALANCE, must_rebalance)):
            key = (kind, group.group_id, member_id)
            if (key == expired or state.timer.take(key, now_ms)) and counts:
                overdue[member_id] = None
                line = SESSION_TIMED_OUT if kind == SESSION else REBALANCE_TIMED_OUT
                decision.log(line, group.group_id, member_id, member.metadata.client_host)
                state.timer.schedule(key, now_ms + _RETRY_MS)
                topic_count += len(group.subscribed_topics(member))
    return overdue
