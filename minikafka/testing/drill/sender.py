"""Hands records to a producer by calling the user's `send`."""

from collections.abc import Callable
from threading import Lock, Thread, current_thread  # noqa: TID251  # A call may never return.
from typing import Final

from minikafka.runtime.unpatched import block
from minikafka.testing.debugger import WAIT_CLOCK
from minikafka.testing.drill.durations import BRIEF_S
from minikafka.testing.drill.ledger import Input
from minikafka.testing.drill.verdicts import CannotJudgeError, NotAcceptedError, named

_POLL_S: Final = 0.02
_PAUSE_MIN_S: Final = 0.2


class Sender:
    """Calls `send` in a thread, because a right service may block for a whole outage.

    It sends one record at a time, and each number only once. A record becomes due when it is
    accepted, unless it is a *probe*. After any other outcome, it may have a result or not.

    Attributes:
        refusal: Why the latest record was not accepted, or "" if it was.
    """

    def __init__(
        self, send: Callable[[int], object], first: int, limit_s: float, note: Callable[[str], None]
    ) -> None:
        self._send, self.next_number, self._limit_s, self._note = send, first, limit_s, note
        self.refusal = self._error = ""
        self._inputs: list[Input] = []
        self._unnoted: list[int] = []
        self._wanted, self._wants_probe = 0, False
        self._asked_s = self._due_s = 0.0
        self._called_s: float | None = None
        self._thread: Thread | None = None
        self._lock = Lock()
        self._start_thread()

    @property
    def is_calling(self) -> bool:
        return self._called_s is not None

    def ask(self, count: int) -> None:
        """Offer new records until `count` more are accepted, or one probe if `count` is 0."""
        with self._lock:
            self._wanted += count
            self._wants_probe = not self._wanted  # A fault must not be spent on a probe.
            self._due_s = WAIT_CLOCK.now_s()
            if count or not self.refusal:
                self._asked_s = self._due_s

    def state(self) -> tuple[list[Input], bool]:
        """Return the records so far, and whether more are to come. Abandon an overdue call."""
        with self._lock:
            if self._error:
                raise CannotJudgeError(self._error)
            if self._called_s is not None and WAIT_CLOCK.now_s() > self._called_s + self._limit_s:
                self._end_call("send did not end within the timeout", is_probe=not self._wanted)
                self._start_thread()
            return [*self._inputs], bool(self._wanted or self._wants_probe or self.is_calling)

    def close(self) -> None:
        """Stop sending. A call that does not end at once is left to its thread."""
        thread, self._thread = self._thread, None
        if thread is not None:
            thread.join(BRIEF_S)
            self._called_s = self._called_s if thread.is_alive() else None

    def _start_thread(self) -> None:
        self._thread = Thread(target=self._run, name="kafka_drill", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while self._thread is current_thread() and not self._error:
            if (self._wanted or self._wants_probe) and WAIT_CLOCK.now_s() >= self._due_s:
                self._offer()
            else:
                block(_POLL_S)

    def _offer(self) -> None:
        with self._lock:
            number, is_probe = self.next_number, not self._wanted
            self._inputs.append(Input(number, 0, None, b"", is_due=False))
            self.next_number, self._called_s = number + 1, WAIT_CLOCK.now_s()
        refusal = self._call(number)
        with self._lock:
            if self._thread is current_thread():
                self._end_call(refusal, is_probe=is_probe)

    def _call(self, number: int) -> str:
        """Return why a record was not accepted, or "" if it was."""
        try:
            outcome = self._send(number)
        except NotAcceptedError as error:
            return str(error)
        except BaseException as error:  # noqa: BLE001  # The service is down, or a job exits.
            return f"{type(error).__name__}: {error}"[:200]
        if not isinstance(outcome, bool):  # An HTTP response can be true although it is an error.
            self._error = f"send must return True or False, but it returned {outcome!r:.80}"
        return "" if outcome is True else "send returned False"

    def _end_call(self, refusal: str, *, is_probe: bool) -> None:
        record, now_s = self._inputs[-1], WAIT_CLOCK.now_s()
        if refusal:
            # The pauses grow, because a service on another cluster may write what it refuses.
            pause_s = min((now_s - self._asked_s) / 5, self._limit_s / 10)
            self._due_s = now_s + max(pause_s, _PAUSE_MIN_S)
        elif is_probe:
            self._wants_probe = False
        else:
            self._inputs[-1] = record._replace(is_due=True)
            self._unnoted.append(record.number)
            self._wanted -= 1
        if self._unnoted and (refusal or not self._wanted):
            self._note(f"the service has accepted {named(self._unnoted)}")
            self._unnoted = []
        if refusal and not (is_probe or self.refusal):
            self._note(f"record {record.number} is not accepted: {refusal}")
        self.refusal, self._called_s = refusal, None
