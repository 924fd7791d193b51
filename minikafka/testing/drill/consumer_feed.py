"""Feeds a consumer through its input topic, and observes its group."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final, cast

from minikafka.testing.clients import connect
from minikafka.testing.drill.case import Case
from minikafka.testing.drill.durations import UNTIL_RELEASED
from minikafka.testing.drill.feed import Feed
from minikafka.testing.drill.judging import Evidence, Tally
from minikafka.testing.drill.ledger import Input, Ledger
from minikafka.testing.drill.verdicts import (
    CaseFailedError,
    Causes,
    FailureKind,
    Finding,
    named,
)
from minikafka.testing.errors import NotReadyError
from minikafka.testing.inspection import Inspector
from minikafka.testing.ipc.specs import LogState, Member
from minikafka.testing.timing import poll
from minikafka_client import Admin, Producer
from minikafka_client.blocking import Producer as BlockingProducer

_CLIENT_ID: Final = "kafka_drill"
_REMINDERS: Final = 2
_SETUP_CAUSES: Final = (
    "The set-up is wrong: the brokers, topic, group, record or results do not match the service.",
    "The service kept state from an earlier case, such as offsets in a database. Empty it with a "
    "fixture or --reset.",
)
_CAUSES: Final[Causes] = {
    "lost": (
        "The service drops records, such as those of its first poll or of a buffer.",
        "The service starts at the end of its input, and not at its committed offsets.",
        "The service makes dead letters, but changes their values, or you did not name the topic.",
    ),
    "stuck": (
        "The service or its client library hangs, keeps crashing, or needs a longer timeout.",
        "The service does not commit the offset of its last record plus one.",
        "The service keeps its offsets only in a database, but the drill also needs its commits.",
        "The service uses librdkafka, which can join its group five minutes late unless you set "
        "topic.metadata.refresh.interval.ms=5000.",
    ),
    "overcommitted": ("The service adds one to a position that is already the next offset.",),
    "repeated": (
        "The service's work is neither idempotent nor in one transaction with its offset.",
    ),
    "reordered": (
        "The producer is not idempotent, or records with equal keys are handled concurrently.",
        "The results are not listed in the order in which they were written.",
    ),
}


class ConsumerFeed(Feed):
    """Each `count` is per partition of the input."""

    role, settled = "consumer", "every record is handled and committed"

    def __init__(self, case: Case[Feed]) -> None:
        super().__init__(case.kafka, plan := case.plan)
        self._case = case
        self._ledger = Ledger(self._first_number, plan.record, plan.key, ordered=plan.ordered)
        self._inspector = Inspector(self._nodes)
        self._other_readers = {client for client, _ in self._fetches()}
        self._uses_fetch = False  # The members of a share group do not.
        self._producer = self._new_producer()

    # -- the input --------------------------------------------------------------------------------

    def send(self, count: int, *, is_noted: bool = True) -> list[Input]:
        inputs = self._ledger.add(count, self._partition_count())
        self._write(self._producer, inputs, "" if is_noted else None)
        return inputs

    @contextmanager
    def sending_afterwards(self) -> Iterator[None]:
        delay = self._kafka.faults.delay_response
        with delay("Fetch", UNTIL_RELEASED), delay("ShareFetch", UNTIL_RELEASED):
            self._case.send()
            yield

    def remind(self, tally: Tally, earlier: int) -> bool:
        """After a refused commit, many services commit again only with their next record."""
        case = self._case
        is_idle = case.idle_s > min(case.outage_s, case.timeout_s / 2)
        if is_due := is_idle and earlier < _REMINDERS and not tally.missing:
            self.send(1)
            case.note_progress()
        return is_due

    def send_tombstone(self) -> None:
        inputs = self._ledger.add_tombstone(self._partition_count())
        self._write(self._producer, inputs, " without a value")

    def send_transaction(self, *, is_aborted: bool) -> None:
        producer = self._new_producer(transactional_id=f"{_CLIENT_ID}-{len(self._case.timeline)}")
        inputs = self._ledger.add(1, self._partition_count(), is_aborted=is_aborted)
        with suppress(InterruptedError), producer.transaction():
            self._write(producer, inputs, f" in {'an aborted' if is_aborted else 'a'} transaction")
            if is_aborted:
                raise InterruptedError

    def add_partition(self) -> int:
        """Add a partition to the input, and return its index once every broker knows it."""
        index = self._partition_count()
        with connect(Admin, self._kafka.bootstrap, **self._client_settings()) as admin:
            admin.create_partitions(self._plan.topic, index + 1)
        poll(lambda: self._partition_count() > index, self._case.timeout_s)
        self._nodes.wait_until_in_sync()
        self._case.note(f"{self._plan.topic} gets the partition {index}")
        return index

    def _partition_count(self) -> int:
        return len(self._kafka.topics()[self._plan.topic])

    def _client_settings(self) -> dict[str, Any]:
        return self._kafka.client_settings("sdk") | {"client_id": _CLIENT_ID}

    def _new_producer(self, **options: str) -> BlockingProducer[Any, Any]:
        settings = self._client_settings() | options
        connection = connect(Producer, self._kafka.bootstrap, **settings)
        return cast("BlockingProducer[Any, Any]", self._case.resources.enter_context(connection))

    def _write(
        self, producer: BlockingProducer[Any, Any], inputs: Sequence[Input], how: str | None
    ) -> None:
        topic = self._plan.topic
        for sent in [
            producer.submit(topic, i.value, key=i.key, partition=i.partition) for i in inputs
        ]:
            sent.result()
        if how is not None:
            self._case.note(f"the drill sends {named(each.number for each in inputs)}{how}")

    # -- the group --------------------------------------------------------------------------------

    def await_ready(self) -> None:
        """The service needs a position in every partition, because it may start at `latest`."""
        case = self._case
        case.service.keep_running(may_exit=not case.is_calm)
        if not case.wait(self._is_reading, case.timeout_s):
            case.service.require_contact(f"the service was killed after {case.timeout_s:g} s")
            text = f"the service did not read every partition of {self._plan.topic}"
            raise CaseFailedError(Finding("stuck", f"{text} within {case.timeout_s:g} s"))

    def _is_reading(self) -> bool:
        try:
            members = self._inspector.require_stable(self._plan.group, len(self.members())).members
        except NotReadyError:
            members = []
        fetched = {index for client, index in self._fetches() if client not in self._other_readers}
        self._uses_fetch |= bool(fetched)
        assigned = {i for each in members for t, i in each.partitions if t == self._plan.topic}
        return len(fetched if self._uses_fetch else assigned) == self._partition_count()

    def is_connected(self) -> bool:
        if self._uses_fetch:
            return any(client not in self._other_readers for client, _ in self._fetches())
        return not {each.client_id for each in self.members()}.isdisjoint(self._kafka.clients())

    def coordinators(self) -> Sequence[int]:
        return [self._kafka.coordinator(self._plan.group)]

    def members(self) -> list[Member]:
        return self._kafka.group(self._plan.group).members

    def expel(self) -> bool:
        if self.members():
            with suppress(ValueError):  # It has just left.
                self._kafka.faults.expel(self._plan.group)
                return True
        return False

    def committed(self) -> dict[int, int]:
        offsets = self._kafka.group(self._plan.group).committed
        return {index: at for (topic, index), at in offsets.items() if topic == self._plan.topic}

    def has_finished(self) -> bool:
        """Return whether the group has committed every record."""
        try:
            self._inspector.require_consumed(self._plan.group, self._plan.topic)
        except NotReadyError:
            return False
        return True

    def _fetches(self) -> list[tuple[str, int]]:
        """Return the client id and the partition of each open connection that reads the input."""
        return [
            (client, index)
            for positions in self._nodes.call_all("positions.current").values()
            for client, (topic, index), _ in positions
            if topic == self._plan.topic
        ]

    # -- the work ---------------------------------------------------------------------------------

    def tally(self) -> Tally:
        return Tally(self._ledger.inputs, self._evidence())

    def is_stalled(self, tally: Tally) -> bool:
        return bool(tally.missing) and not tally.evidence.has_acknowledged_all

    def shortfall(self, tally: Tally, waited_s: float) -> Finding:
        """A service that has skipped to the end only looks stuck, until it gets another record."""
        if self.is_stalled(tally):
            earlier = [*self._ledger.inputs]
            self.send(1)
            if self._case.wait(self.has_finished, self._case.outage_s):
                later = Tally(earlier, self._evidence())
                if later.missing and not self.results_error:
                    tally = later
        return tally.shortfall(waited_s)

    def advice(self, kind: FailureKind, incident: str, usual: Causes) -> tuple[list[str], str]:
        first = _SETUP_CAUSES if incident == "calm" else usual.get(kind, ())
        return [*first, *_CAUSES.get(kind, ())], incident

    def _evidence(self) -> Evidence:
        """Read the offsets and then the results, so that committed work is among the results."""
        has_committed_all, committed = self.has_finished(), self.committed()
        ends: dict[int, int] = {}
        for logs in self._nodes.call_all("logs.states").values():
            for (topic, index), state in logs.items():
                if topic == self._plan.topic:
                    ends[index] = max(ends.get(index, 0), LogState(*state).end_offset)
        dead = self._plan.dead_letter_topic
        letters = {(each.key, each.value) for each in self._kafka.records(dead)} if dead else ()
        return Evidence(has_committed_all, committed, ends, self._results(), letters)
