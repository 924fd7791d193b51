"""The steps from which incidents are made: sending records, and waiting for the service."""

import math
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from typing import IO, Any, Final, cast

from minikafka.runtime.entropy import random_source
from minikafka.testing.clients import connect
from minikafka.testing.cluster import Cluster
from minikafka.testing.debugger import WAIT_CLOCK
from minikafka.testing.drill.dependencies import Dependency, Outage
from minikafka.testing.drill.judging import Tally
from minikafka.testing.drill.ledger import Input, Ledger
from minikafka.testing.drill.observer import Observer
from minikafka.testing.drill.plan import Plan
from minikafka.testing.drill.supervisor import Supervisor, poll
from minikafka.testing.drill.verdicts import CannotJudgeError, CaseFailedError, Finding, named
from minikafka.testing.running import RUNNING
from minikafka.testing.timing import seconds
from minikafka_client import Admin, Producer
from minikafka_client.blocking import Producer as BlockingProducer

_CLIENT_ID: Final = "kafka_drill"
_OUTAGE_MIN_S: Final = 6
"""An outage must outlast the automatic commit, which most clients make every five seconds."""
_REMINDERS: Final = 2
_UNREADABLE_S: Final = 15
_DEPENDENCY_START_S: Final = 5
"""`--reset` may have just started a server in the background."""
_TALLY_INTERVAL_S: Final = 0.1


class Case:
    """One run of the service.

    There are two ways to wait, and both restart the service whenever it has exited:

    - `wait` has a fixed limit, and `pause` is a `wait` without a condition.
    - `follow` has no limit while the service makes progress, and gives up after `timeout` without
      any. Each call starts that time again. `settle` is a `follow` that also judges.

    Only `tally` sees progress. It runs the user's `results`, so each call also decides when the
    waits may look again.

    Attributes:
        is_calm: Whether the incident has yet to begin.
        start_s: How long the service took to begin reading.
        pace_s: How long the service took to handle and commit its first records.
    """

    def __init__(self, kafka: Cluster, plan: Plan, output: IO[bytes], resources: ExitStack) -> None:
        self.kafka, self.faults, self.plan, self._resources = kafka, kafka.faults, plan, resources
        self.is_calm, self.start_s, self.pace_s = True, 0.0, 0.0
        self.timeline: list[str] = []
        self.remarks: list[str] = []
        self._timeout_s = seconds(plan.timeout)
        self._began_s = WAIT_CLOCK.now_s()
        self._progress_s = self._tally_due_s = 0.0  # These are values of `age_s`.
        self._achieved: set[object] = set()
        first = random_source().getrandbits(30)
        self._ledger = Ledger(first, plan.record, plan.key, ordered=plan.ordered)
        self.observer = Observer(kafka, plan)
        self._producer = self._new_producer()
        self.dependencies = [
            resources.enter_context(closing(Dependency(name, target)))
            for name, target in (plan.dependencies or {}).items()
        ]
        self.outputs = plan.outputs
        self.outages = [
            Outage(getattr(each, "__name__", f"outages[{index}]"), each)
            for index, each in enumerate(plan.outages)
        ] + [outage for each in self.dependencies for outage in each.outages()]
        self.service = Supervisor(kafka, plan, self.observer, self.dependencies, output, self.note)
        resources.enter_context(closing(self.service))

    @property
    def age_s(self) -> float:
        return WAIT_CLOCK.now_s() - self._began_s

    @property
    def outage_s(self) -> float:
        """The time in which this service would commit, if it did not wait for its work."""
        return max(_OUTAGE_MIN_S, min(1.5 * self.pace_s, self._timeout_s / 2))

    def note(self, text: str) -> None:
        self.timeline.append(f"{self.age_s:5.1f} s  {text}")

    def begin(self) -> None:
        """Start the service, and require it to handle records while nothing goes wrong."""
        poll(lambda: not self.dependency_error(), _DEPENDENCY_START_S)
        if error := self.dependency_error():
            raise CannotJudgeError(error)
        self.await_reading()
        self.start_s = self.age_s
        self.send()
        sent_s = self.age_s
        self.settle()
        self.is_calm, self.pace_s = False, self.age_s - sent_s

    def dependency_error(self) -> str:
        """Say which dependency has failed without the drill's doing, or return ""."""
        for each in self.dependencies:
            if error := each.connection_error():
                return error
            # The user's own outages may have stopped the same server.
            if not self.plan.outages and ((status := each.status()).failures or status.drops):
                return f"the dependency {each.name} at {each.target} failed by itself"
        return ""

    # -- the input --------------------------------------------------------------------------------

    def send(self, count: int = 4, *, is_noted: bool = True) -> list[Input]:
        """Send about `count` records to every partition, and return them."""
        inputs = self._ledger.add(count, self.observer.partition_count())
        self._write(self._producer, inputs, "" if is_noted else None)
        return inputs

    def send_tombstone(self) -> None:
        inputs = self._ledger.add_tombstone(self.observer.partition_count())
        self._write(self._producer, inputs, " without a value")

    def send_transaction(self, *, is_aborted: bool) -> None:
        producer = self._new_producer(transactional_id=f"{_CLIENT_ID}-{len(self.timeline)}")
        inputs = self._ledger.add(1, self.observer.partition_count(), is_aborted=is_aborted)
        with suppress(InterruptedError), producer.transaction():
            self._write(producer, inputs, f" in {'an aborted' if is_aborted else 'a'} transaction")
            if is_aborted:
                raise InterruptedError

    def add_partition(self) -> int:
        """Add a partition to the input, and return its index once every broker knows it."""
        index, nodes = self.observer.partition_count(), RUNNING[self.kafka].nodes
        with connect(Admin, self.kafka.bootstrap, **self._client_settings()) as admin:
            admin.create_partitions(self.plan.topic, index + 1)
        poll(lambda: self.observer.partition_count() > index, self._timeout_s)
        nodes.wait_until_in_sync()
        self.note(f"{self.plan.topic} gets the partition {index}")
        return index

    def _client_settings(self) -> dict[str, Any]:
        return self.kafka.client_settings("sdk") | {"client_id": _CLIENT_ID}

    def _new_producer(self, **options: str) -> BlockingProducer[Any, Any]:
        settings = self._client_settings() | options
        connection = connect(Producer, self.kafka.bootstrap, **settings)
        return cast("BlockingProducer[Any, Any]", self._resources.enter_context(connection))

    def _write(
        self, producer: BlockingProducer[Any, Any], inputs: Sequence[Input], how: str | None
    ) -> None:
        topic = self.plan.topic
        for sent in [
            producer.submit(topic, i.value, key=i.key, partition=i.partition) for i in inputs
        ]:
            sent.result()
        if how is not None:
            self.note(f"the drill sends {named(each.number for each in inputs)}{how}")

    # -- waiting ----------------------------------------------------------------------------------

    def wait(self, condition: Callable[[], object], limit_s: float) -> bool:
        """Wait up to `limit_s` for a condition, and return whether it was met."""

        def is_met() -> bool:
            if condition():
                return True
            self.service.keep_running(may_exit=not self.is_calm)
            return False

        return poll(is_met, limit_s)

    def pause(self, seconds: float) -> None:
        self.wait(lambda: False, seconds)

    def follow(self, condition: Callable[[], object], *, unless_done: bool = False) -> bool:
        """Wait for a condition while the service makes progress, and return whether it was met.

        With `unless_done`, also give up once the service has nothing left to do.
        """

        def is_over() -> bool:
            if condition():
                return True
            if not self._is_tally_due():
                return False
            return (self.tally().is_complete and unless_done) or self._idle_s() > self._timeout_s

        self._progress_s = self.age_s
        # The user's `results` may be slow, and must not delay a strike that is due at once.
        self._tally_due_s = self.age_s + 1
        self.wait(is_over, math.inf)
        return bool(condition())

    def sit_out(self, usual_s: float) -> None:
        """Let an outage last `usual_s` or `outage_length`, unless the service commits all first."""
        self.wait(self.observer.has_committed_all, max(usual_s, self.plan.outage_length_s))

    def await_recovery(self, has_caught_up: Callable[[], object], limit_s: float) -> bool:
        """Do a `wait` after an outage, and make a remark if the service does not even exit."""
        processes = self.service.processes
        if self.wait(has_caught_up, limit_s):
            return True
        if processes is not None and processes is self.service.processes:
            self.remark_on_stall(limit_s)
        return False

    def remark_on_stall(self, waited_s: float) -> None:
        """A failure would accuse long back-offs, and services that have a liveness probe."""
        if (tally := self.tally()).missing and not tally.evidence.has_committed_all:
            self.remarks.append(
                f"the service had neither caught up nor exited {waited_s:.0f} s after an outage, "
                "so the drill restarted it; its consumer may have died"
            )

    def await_reading(self) -> None:
        """Wait until the service would get every new record, even if it starts at `latest`."""
        self.service.keep_running(may_exit=not self.is_calm)
        if not self.wait(self.observer.is_reading, self._timeout_s):
            self.service.require_contact(f"the service was killed after {self._timeout_s:g} s")
            text = f"the service did not read every partition of {self.plan.topic}"
            raise CaseFailedError(Finding("stuck", f"{text} within {self._timeout_s:g} s"))

    def settle(self, *, needs_results: bool = True) -> Tally:
        """Wait until every record is handled and committed, or raise CaseFailedError."""
        plan, reminders = self.plan, _REMINDERS
        self._progress_s = readable_s = self.age_s
        while True:
            self.wait(self._is_tally_due, math.inf)
            tally, error = self.tally(), self.observer.results_error
            is_late = self._idle_s() > self._timeout_s
            if error:
                is_due = tally.evidence.has_committed_all
                if self.age_s - readable_s > _UNREADABLE_S and (is_due or is_late):
                    raise CannotJudgeError(f"cannot read the results: {error}")
                continue
            readable_s = self.age_s
            violations = tally.violations(
                once=plan.once, ordered=plan.ordered, is_calm=self.is_calm
            )
            if first := next(violations, None):
                raise CaseFailedError(first)
            if tally.is_complete:
                self.note("every record is handled and committed")
                return tally
            if tally.evidence.has_committed_all and not needs_results:
                return tally
            if is_late:
                raise CaseFailedError(self._shortfall(tally))
            is_idle = self._idle_s() > min(self.outage_s, self._timeout_s / 2)
            if reminders and is_idle and not tally.missing:
                # After a refused commit, many services commit again only with their next record.
                reminders -= 1
                self.send(1)
                self._progress_s = self.age_s

    def _shortfall(self, tally: Tally) -> Finding:
        """A service that has skipped to the end only looks stuck, until it gets another record."""
        if tally.missing and not tally.evidence.has_committed_all:
            earlier = [*self._ledger.inputs]
            self.send(1)
            if self.wait(self.observer.has_committed_all, self.outage_s):
                later = Tally(earlier, self.observer.evidence())
                if later.missing and not self.observer.results_error:
                    tally = later
        return tally.shortfall(self._timeout_s)

    def has_results(self) -> bool:
        """Return whether no record lacks a result, or False if it is too early to look again."""
        return self._is_tally_due() and not self.tally().missing

    def tally(self) -> Tally:
        """Look at the service's work, and note whether it has made progress."""
        began_s = self.age_s
        tally = Tally(self._ledger.inputs, self.observer.evidence())
        now_s = self.age_s
        if news := tally.achievements() - self._achieved:
            self._achieved |= news
            self._progress_s = now_s
        # Looking must not take the processor, or a database's lock, away from the service.
        pause_s = max(_TALLY_INTERVAL_S, now_s - began_s, self._idle_s() / 20)
        self._tally_due_s = now_s + min(pause_s, 1)
        return tally

    def _is_tally_due(self) -> bool:
        return self.age_s >= self._tally_due_s

    def _idle_s(self) -> float:
        return self.age_s - self._progress_s
