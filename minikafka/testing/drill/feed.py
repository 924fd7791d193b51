"""What a case needs from the object that gives the service its records and observes it.

A consumer that forwards records to a producer could not replace the producer's feed, because its
commits end outages early, and its retries cause duplicates.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from traceback import extract_tb
from typing import ClassVar, NamedTuple

from minikafka.runtime.entropy import random_source
from minikafka.testing.cluster import Cluster
from minikafka.testing.drill.judging import Tally
from minikafka.testing.drill.plan import Plan
from minikafka.testing.drill.verdicts import CannotJudgeError, Causes, FailureKind, Finding
from minikafka.testing.errors import NotReadyError
from minikafka.testing.ipc.specs import FIXTURE_CLIENTS
from minikafka.testing.running import RUNNING


class Membership(NamedTuple):
    """A member of any group. `node` is the group's coordinator."""

    node: int
    group: str
    member_id: str
    is_disconnected: bool


class Feed(ABC):
    """All that differs between a consumer's case and a producer's. It precedes the service's start.

    It observes through sockets that no injected fault affects.

    Attributes:
        settled: The line of the timeline for work that is complete.
        results_error: The exception of the latest call of the user's `results`, if any.
    """

    role: ClassVar[str]
    settled: ClassVar[str]

    def __init__(self, kafka: Cluster, plan: Plan) -> None:
        self._kafka, self._plan = kafka, plan
        self._nodes = RUNNING[kafka].nodes
        self._first_number = random_source().getrandbits(30)
        self.results_error = ""
        kafka.event_log.notes.clear()

    @abstractmethod
    def await_ready(self) -> None:
        """Wait until the service would get every new record, or raise CaseFailedError."""

    @abstractmethod
    def send(self, count: int) -> object:
        """Give the service at least `count` more records, without waiting for it."""

    @abstractmethod
    def sending_afterwards(self) -> AbstractContextManager[None]:
        """Send records that the service gets as soon as the block has ended."""

    @abstractmethod
    def remind(self, tally: Tally, earlier: int) -> bool:
        """Send a record if an idle service may need one, and return whether it was sent.

        `earlier` counts the reminders of the same wait.
        """

    @abstractmethod
    def tally(self) -> Tally:
        """Compare the service's work with its records."""

    @abstractmethod
    def has_finished(self) -> bool:
        """Return whether the service is known to be done with its input, which ends an outage."""

    @abstractmethod
    def is_stalled(self, tally: Tally) -> bool:
        """Return whether work is left, and the service has not simply gone past it."""

    @abstractmethod
    def shortfall(self, tally: Tally, waited_s: float) -> Finding | None:
        """Give an idle service a last chance, and return its failure unless that has helped."""

    @abstractmethod
    def is_connected(self) -> bool:
        """Return whether a connection on which the service has worked is still open."""

    @abstractmethod
    def advice(self, kind: FailureKind, incident: str, usual: Causes) -> tuple[list[str], str]:
        """Return the likely causes of a failure, and the section of the reference for it.

        `usual` has the bugs that the incident reveals in such a service.
        """

    def is_sending(self) -> bool:
        """Return whether the service has yet to be given some of the records of `send`."""
        return False

    def coordinators(self) -> Sequence[int]:
        """Return the nodes that the service needs in order to get its records."""
        return ()

    def expel(self) -> bool:
        """Remove the service from the group of its input, and return whether it was a member."""
        return False

    def close(self) -> None:  # Only a feed that sends in the background needs it.
        """Stop sending."""

    def has_connected(self) -> bool:
        return bool(self._kafka.event_log.notes.clients().keys() - FIXTURE_CLIENTS)

    def overview(self) -> str:
        """List the topics and the groups, which reveals a mistyped name."""
        groups = sorted(set().union(*self._nodes.call_all("groups.ids").values()))
        return f"the cluster has the topics {[*self._kafka.topics()]} and the groups {groups}"

    def memberships(self) -> list[Membership]:
        """List the members of all groups, except where a coordinator is moving."""
        found = []
        for node in self._nodes.running:
            with suppress(NotReadyError):
                found += [
                    Membership(node, *m) for m in self._nodes.call(node, "groups.memberships")
                ]
        return found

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
