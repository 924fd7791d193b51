"""Checks that a group which returns to the classic protocol leaves no partition unread.

At each downgrade, the group must rebalance, or each of its partitions must have one owner.
"""

from contextlib import AbstractContextManager
from typing import Any, Final

from minikafka.server.coordinators.group.classic.group import ClassicGroup
from minikafka.server.coordinators.group.classic.subscriptions import read_assignment
from minikafka.server.coordinators.group.consumer import migration
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.findings import Findings

ALL_OWNED: Final = "a downgraded group rebalances, or each of its partitions has one owner"


def watch_downgrades(findings: Findings) -> AbstractContextManager[object]:
    """Check each downgrade at once, because any later rebalance would hide a missing owner."""

    def downgrade(original: Any, state: Any, group: Any, *arguments: Any) -> ClassicGroup:
        classic: ClassicGroup = original(state, group, *arguments)
        if not classic.is_preparing:
            owned = sorted(
                (topic, index)
                for member in classic.members.values()
                for topic, indexes in read_assignment(member.assignment).items()
                for index in indexes
            )
            subscribed = sorted(
                (topic, index)
                for topic in group.all_subscribed_topics()
                for index in range(state.topics.partition_count(topic))
            )
            message = f"the members of {group.group_id} own {owned} instead of {subscribed}"
            findings.require(owned == subscribed, ALL_OWNED, message)
        return classic

    return wrap(migration, "_downgrade", downgrade)
