"""Collects the evidence about a service, through sockets that no injected fault affects."""

from contextlib import suppress
from traceback import extract_tb
from typing import NamedTuple

from minikafka.testing.cluster import Cluster
from minikafka.testing.drill.judging import Evidence
from minikafka.testing.drill.plan import Plan
from minikafka.testing.drill.verdicts import CannotJudgeError
from minikafka.testing.errors import NotReadyError
from minikafka.testing.inspection import Inspector
from minikafka.testing.ipc.specs import FIXTURE_CLIENTS, LogState, Member
from minikafka.testing.running import RUNNING


class Membership(NamedTuple):
    """A member of any group. `node` is the group's coordinator."""

    node: int
    group: str
    member_id: str
    is_disconnected: bool


class Observer:
    """Watches one case. Create it before the service starts.

    `results_error` describes the exception of the latest call of the user's `results`, if any.
    """

    def __init__(self, kafka: Cluster, plan: Plan) -> None:
        self._kafka, self._plan = kafka, plan
        self._nodes = RUNNING[kafka].nodes
        self._inspector = Inspector(self._nodes)
        self._other_readers = {client for client, _ in self._fetches()}
        self._uses_fetch = False  # The members of a share group do not.
        self.results_error = ""
        kafka.event_log.notes.clear()

    def has_connected(self) -> bool:
        return bool(self._kafka.event_log.notes.clients().keys() - FIXTURE_CLIENTS)

    def is_connected(self) -> bool:
        """Return whether a connection on which the service has read its input is still open."""
        if self._uses_fetch:
            return any(client not in self._other_readers for client, _ in self._fetches())
        return not {each.client_id for each in self.members()}.isdisjoint(self._kafka.clients())

    def is_reading(self) -> bool:
        """Return whether the service has a position in every partition of its input."""
        try:
            members = self._inspector.require_stable(self._plan.group, len(self.members())).members
        except NotReadyError:
            members = []
        fetched = {index for client, index in self._fetches() if client not in self._other_readers}
        self._uses_fetch |= bool(fetched)
        assigned = {i for each in members for t, i in each.partitions if t == self._plan.topic}
        return len(fetched if self._uses_fetch else assigned) == self.partition_count()

    def overview(self) -> str:
        """List the topics and the groups, which reveals a mistyped name."""
        groups = sorted(set().union(*self._nodes.call_all("groups.ids").values()))
        return f"the cluster has the topics {[*self._kafka.topics()]} and the groups {groups}"

    def partition_count(self) -> int:
        return len(self._kafka.topics()[self._plan.topic])

    def members(self) -> list[Member]:
        return self._kafka.group(self._plan.group).members

    def memberships(self) -> list[Membership]:
        """List the members of all groups, except where a coordinator is moving."""
        found = []
        for node in self._nodes.running:
            with suppress(NotReadyError):
                found += [
                    Membership(node, *m) for m in self._nodes.call(node, "groups.memberships")
                ]
        return found

    def committed(self) -> dict[int, int]:
        offsets = self._kafka.group(self._plan.group).committed
        return {index: at for (topic, index), at in offsets.items() if topic == self._plan.topic}

    def has_committed_all(self) -> bool:
        try:
            self._inspector.require_consumed(self._plan.group, self._plan.topic)
        except NotReadyError:
            return False
        return True

    def evidence(self) -> Evidence:
        """Read the offsets and then the results, so that committed work is among the results."""
        has_committed_all, committed = self.has_committed_all(), self.committed()
        ends: dict[int, int] = {}
        for logs in self._nodes.call_all("logs.states").values():
            for (topic, index), state in logs.items():
                if topic == self._plan.topic:
                    ends[index] = max(ends.get(index, 0), LogState(*state).end_offset)
        dead = self._plan.dead_letter_topic
        letters = {(each.key, each.value) for each in self._kafka.records(dead)} if dead else ()
        return Evidence(has_committed_all, committed, ends, self._results(), letters)

    def _results(self) -> list[object]:
        try:
            found = self._plan.results()
            results = list[object](found.splitlines() if isinstance(found, str | bytes) else found)
        except Exception as error:  # noqa: BLE001  # A table may be locked, or not exist yet.
            at = extract_tb(error.__traceback__)[:2][-1]  # This is the user's own function.
            self.results_error = f"{type(error).__name__}: {error} ({at.filename}:{at.lineno})"
            return []
        if self._plan.ordered and isinstance(found, set | frozenset):
            raise CannotJudgeError("`ordered` needs a list of results, because a set has no order")
        self.results_error = ""
        return results

    def _fetches(self) -> list[tuple[str, int]]:
        """Return the client id and the partition of each open connection that reads the input."""
        return [
            (client, index)
            for positions in self._nodes.call_all("positions.current").values()
            for client, (topic, index), _ in positions
            if topic == self._plan.topic
        ]
