"""Decides which members of a share group learn that a share partition may have records.

Only one member can acquire a record, so waking all of them would make its cost grow with the group.
Instead, each change starts a *pass*, in which the purgatory retries the waiting fetches one after
another, until one of them finds that nothing is left. A fetch that takes nothing for a reason of
its own, such as its `min.bytes`, does not end the pass.

Each change therefore retries all fetches that are short of their `min.bytes`. Without such fetches,
a job costs 1.2 ms of CPU time with 2 members, and 1.3 to 1.4 ms with 200 (`bench --only workers` on
a 2 GHz Xeon).
"""

from __future__ import annotations

from bisect import bisect_left, insort
from typing import TYPE_CHECKING

from minikafka.server.replication.delayed_operation import DelayedOperation, WaitingLine

if TYPE_CHECKING:
    from minikafka.server.broker_services.share.sessions import ShareSession, TopicIdPartition
    from minikafka.server.replication.purgatory import Purgatory


class WorkerLine(WaitingLine):
    """The share sessions of one share partition, in the order in which they get records.

    `tickets` has a number for each session, and the lowest is served first. A session draws a new
    one only when it gets records, so it keeps its place between fetches. It is out of the line only
    while it has no waiting fetch and the partition is among its `candidates`.
    """

    __slots__ = (
        "_line",
        "_next_ticket",
        "_partition",
        "_pass",
        "_present",
        "_purgatory",
        "tickets",
    )

    def __init__(self, partition: TopicIdPartition, purgatory: Purgatory) -> None:
        self._partition = partition
        self._purgatory = purgatory
        self.tickets: dict[ShareSession, int] = {}
        self._next_ticket = 0
        self._present: dict[int, ShareSession] = {}
        self._line: list[int] = []  # These are the keys of `_present`, in order.
        self._pass: range | None = None  # The current pass has yet to reach these tickets.

    def draw_ticket(self, session: ShareSession) -> None:
        """Give the last place to a session that is new or has just acquired records."""
        self.remove(session)
        self.tickets[session] = self._next_ticket
        self._next_ticket += 1

    def remove(self, session: ShareSession) -> None:
        if (ticket := self.tickets.pop(session, -1)) in self._present:
            del self._present[ticket], self._line[bisect_left(self._line, ticket)]

    def join(self, session: ShareSession) -> None:
        """Put a session that is looking for records at its place in the line."""
        if (ticket := self.tickets[session]) not in self._present:
            self._present[ticket] = session
            insort(self._line, ticket)

    def wake(self) -> None:
        """Schedule a pass, because there may be records or an error to return."""
        if self._line:
            # Notify the first session now, so that it sees all partitions that change together.
            self._present[self._line[0]].changed(self._partition)
            self._purgatory.try_soon(self)

    def end_pass(self) -> None:
        """Record that no member can acquire anything until the next call of `wake`."""
        if self._pass is not None:
            self._pass = range(0)

    def next_to_try(self) -> DelayedOperation | None:
        tickets = range(self._next_ticket) if self._pass is None else self._pass
        line, at = self._line, bisect_left(self._line, tickets.start)
        while at < len(line) and line[at] in tickets:
            session = self._present[line[at]]
            session.changed(self._partition)
            if session.waiting is not None:
                self._pass = range(line[at] + 1, tickets.stop)
                return session.waiting
            del self._present[line.pop(at)]  # Its next fetch will check the partition.
        self._pass = None
        return None
