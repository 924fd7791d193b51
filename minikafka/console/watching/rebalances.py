"""Derives the steps of a group's rebalances from successive descriptions of the group."""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from minikafka.console.watching.history import NAMED, Series, Timeline, TimelineEvent
from minikafka.console.watching.progress import Progress
from minikafka.operations.topics import partition_name
from minikafka.text.wording import counted, some_of
from minikafka_client import GroupDescription, MemberDescription

_STATES: Final = {
    "PreparingRebalance": "The coordinator is waiting for every member to rejoin.",
    "CompletingRebalance": "All members have joined. The group leader is assigning partitions.",
    "Assigning": "Members or topics have changed. The coordinator is computing a new assignment.",
    "Reconciling": "A partition moves to its new owner only after the old owner has released it.",
    "NotReady": "Topics that the topology needs are missing or do not match the topology.",
    "Stable": "Every member owns the partitions that are assigned to it.",
    "Empty": "The group has no members. Its committed offsets are kept.",
}
_WITHOUT_ASSIGNMENTS: Final = ("PreparingRebalance", "CompletingRebalance")
"""The group states in which the coordinator of a classic group does not report the members'
assignments.
"""
_MEMBERS_SHOWN: Final = 20
_ID_CHARACTERS: Final = 6


class GroupHistory:
    """The console's record of one group: its lag over time, its rebalance events and its last
    observed state.
    """

    def __init__(self) -> None:
        self.lags = Series()
        self.commits = Series()
        """The sum of the committed offsets, sampled at the same times as `lags`."""
        self.progress = Progress()
        self.timeline = Timeline()
        self._last: GroupDescription | None = None
        self._owned: dict[str, list[str]] = {}

    def poll(self, at_ms: int, group: GroupDescription, every_s: float) -> None:
        """Compare a group's description with the previous one, and add a timeline event for each
        change in its members, state or assignment.
        """
        owned = self._owned
        if group.state not in _WITHOUT_ASSIGNMENTS:
            owned = {m.member_id: list(map(partition_name, m.assignment)) for m in group.members}
        steps = [] if self._last is None else list(self._steps(self._last, group, owned))
        self.timeline.poll(at_ms, steps, every_s)
        self._last, self._owned = group, owned

    def _steps(
        self, old: GroupDescription, new: GroupDescription, owned: dict[str, list[str]]
    ) -> Iterator[TimelineEvent]:
        before, now = member_names(old.members), member_names(new.members)
        if left := [name for member, name in before.items() if member not in now]:
            why = "The member left the group, or its session timed out."
            yield TimelineEvent("warn", f"Left: {some_of(left, NAMED)}.", why)
        if joined := [name for member, name in now.items() if member not in before]:
            yield TimelineEvent("info", f"Joined: {some_of(joined, NAMED)}.")
        state = TimelineEvent("info", f"The group is {new.state}.", _STATES.get(new.state, ""))
        if new.state not in (old.state, "Stable"):
            yield state
        for verb, has, had in (
            ("released", self._owned, owned),
            ("was assigned", owned, self._owned),
        ):
            moves = {m: sorted({*has.get(m, ())} - {*had.get(m, ())}) for m in now}
            texts = [
                f"{now[m]} {verb} {some_of(topic_partitions, NAMED)}."
                for m, topic_partitions in moves.items()
                if topic_partitions
            ]
            yield from (TimelineEvent("info", text) for text in texts[:_MEMBERS_SHOWN])
            if more := len(texts[_MEMBERS_SHOWN:]):
                yield TimelineEvent("info", f"The same happened to {counted(more, 'more member')}.")
        if new.state == "Stable" != old.state:
            yield state._replace(tone="good")


def member_names(members: Iterable[MemberDescription]) -> dict[str, str]:
    """Return a display name for each member of a group, keyed by member id.

    Many clients use the same default client id. If several members would have the same name, the
    last characters of the member id are appended to each name.
    """
    names = {m.member_id: m.instance_id or m.client_id or m.member_id for m in members}
    counts = Counter(names.values())
    return {
        member: name if counts[name] == 1 else f"{name} (…{member[-_ID_CHARACTERS:]})"
        for member, name in names.items()
    }
