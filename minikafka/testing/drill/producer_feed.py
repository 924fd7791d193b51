"""Feeds a service that reads no topic, through the user's `send`.

What a commit is for a consumer, an acceptance is for such a service: from then on, the record must
reach the results.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from minikafka.testing.drill.case import Case
from minikafka.testing.drill.durations import BRIEF_S, MOMENT_S
from minikafka.testing.drill.feed import Feed
from minikafka.testing.drill.judging import Evidence, Tally
from minikafka.testing.drill.sender import Sender
from minikafka.testing.drill.verdicts import (
    CannotJudgeError,
    CaseFailedError,
    Causes,
    FailureKind,
    Finding,
    named,
)
from minikafka.testing.ipc.specs import FIXTURE_CLIENTS

_SETUP: Final = "The set-up is wrong: the brokers, `send`, the results, or state that was kept."
_CAUSES: Final[Causes] = {
    "lost": (
        "`send` takes a refusal for an acceptance, as curl does without --fail.",
        "A relay claims outbox rows, and never takes them back after a crash or a failed write.",
        "The service retries later than `timeout`, as after a long lease.",
        "The service parks the record, or makes a dead letter, and `results` does not list it.",
    ),
    "stuck": ("The service or its client library does not recover, or needs a longer timeout.",),
    "repeated": ("The producer is not idempotent, or the service sends a record again.",),
    "reordered": (
        "The service goes on past a failed record, or its producer is not idempotent.",
        "`send` does not give all records the same key, or the results are not listed in order.",
    ),
}


class ProducerFeed(Feed):
    role, settled = "producer", "every record is handled"

    def __init__(self, case: Case[Feed]) -> None:
        super().__init__(case.kafka, case.plan)
        assert case.plan.send is not None, "a producer's plan has `send`"
        self._other_writers = {*self._writers(), *FIXTURE_CLIENTS}
        self._case, self._reminded_s = case, 0.0
        self._sender = Sender(case.plan.send, self._first_number, case.timeout_s, case.note)

    def close(self) -> None:
        self._sender.close()

    def await_ready(self) -> None:
        case = self._case
        case.service.keep_running(may_exit=False)
        if self._probe():
            case.service.require_contact("a record had a result")
            return
        text = f"no record had a result within {case.timeout_s:g} s{self._refusal()}"
        case.service.require_contact(text)
        tally = case.tally()
        if self.results_error:
            raise CannotJudgeError(f"cannot read the results: {self.results_error}")
        raise CaseFailedError(Finding("stuck", text + tally.strange_results()))

    def _probe(self) -> bool:
        """Send probes until one has a result, because a shipper may start at the end of its file.

        The pauses double, because a service that is wrongly set up writes to another cluster.
        """
        case, first = self._case, self._sender.next_number

        def has_arrived() -> bool:
            return case.is_tally_due() and max(case.tally().counts, default=-1) >= first

        pause_s, ends_s = MOMENT_S, case.age_s + case.timeout_s
        while (left_s := ends_s - case.age_s) > 0:
            self._sender.ask(0)
            if case.wait(has_arrived, min(pause_s, left_s)):
                return True
            pause_s *= 2
        return False

    def send(self, count: int) -> None:
        self._sender.ask(count)

    @contextmanager
    def sending_afterwards(self) -> Iterator[None]:
        yield
        self._case.send()

    def remind(self, tally: Tally, earlier: int) -> bool:
        """Some services retry only with their next record, and only a later result shows a loss.

        The pauses grow, because others write a batch only once their input has paused.
        """
        case = self._case
        quiet_s = min(case.idle_s, case.age_s - self._reminded_s)
        if is_due := bool(tally.missing) and quiet_s > max(BRIEF_S, case.idle_s / 3):
            self._sender.ask(0)
            self._reminded_s = case.age_s
        return is_due

    def is_sending(self) -> bool:
        return self._sender.state()[1]

    def tally(self) -> Tally:
        inputs, is_sending = self._sender.state()
        return Tally(inputs, Evidence(not is_sending, {}, {}, self._results(), (), is_sending))

    def has_finished(self) -> bool:
        """An acceptance is not enough, because a relay accepts at once and fails later."""
        return not self.is_sending() and self._case.has_results()

    def is_stalled(self, tally: Tally) -> bool:
        return not (tally.is_complete or tally.has_gap)

    def shortfall(self, tally: Tally, waited_s: float) -> Finding | None:
        case, sender = self._case, self._sender
        if tally.evidence.is_sending:
            # A slow answer is no failure, so the record after that call gets its chance too.
            number, limit_s = sender.next_number, case.timeout_s + case.outage_s
            case.wait(lambda: not self.is_sending() or sender.next_number > number + 1, limit_s)
            tally = case.tally()
            if self.results_error or tally.is_complete or case.idle_s < waited_s:
                return None
        if tally.has_gap and not case.is_calm:
            missing, tally = tally.missing, self._restart()
            if self.results_error:
                return None
            if not tally.missing:
                case.remarks.append(f"{named(missing)} arrived only after a restart")
                return None
        return tally.producer_shortfall(waited_s, self._refusal())

    def _restart(self) -> Tally:
        """Skipped records may be waiting on the service's disk until it starts again."""
        case = self._case
        case.note("records are missing, so the drill restarts the service")
        case.service.stop()
        self._probe()
        case.follow(lambda: False, unless_done=True, limit_s=2 * case.outage_s)
        return case.tally()

    def advice(self, kind: FailureKind, incident: str, usual: Causes) -> tuple[list[str], str]:
        first = [_SETUP] if incident == "calm" else usual.get(kind, ())
        return [*first, *_CAUSES.get(kind, ())], "producers"

    def _refusal(self) -> str:
        return f" ({self._sender.refusal})" if self._sender.refusal else ""

    def is_connected(self) -> bool:
        """`send` itself may be a client, as a batch job is, and `results` may be a consumer."""
        return not (self._sender.is_calling or self._other_writers >= self._writers())

    def _writers(self) -> set[str]:
        return set().union(*self._nodes.call_all("network.client_ids", True).values())
