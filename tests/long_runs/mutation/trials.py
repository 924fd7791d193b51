"""A pytest plugin that runs the collected tests once with all guards, and then without each one."""

import gc
import os
import signal
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NoReturn

import pytest
from harness.waiting import WaitTimedOut

from long_runs.mutation.guards import SwitchedSource
from long_runs.mutation.results import Outcome, Results

_CRASHES = (TypeError, AttributeError, NameError)
_REAL_TIMEOUT_MIN_S = 1.0
_CAUGHT_STATUS, _CRASHED_STATUS, _TIMED_OUT_STATUS = 10, 11, 12
_OUTCOME_BY_STATUS = {
    0: Outcome.SURVIVED,
    _CAUGHT_STATUS: Outcome.CAUGHT,
    _CRASHED_STATUS: Outcome.CRASHED,
    _TIMED_OUT_STATUS: Outcome.TIMED_OUT,
    -signal.SIGPROF: Outcome.TIMED_OUT,
    -signal.SIGALRM: Outcome.TIMED_OUT,
}


@dataclass(frozen=True)
class _Test:
    item: pytest.Item
    cpu_s: float
    elapsed_s: float


class Trials:
    """Tries one selection of tests on every guard that no test has noticed yet.

    A guard's trial starts no further test after tests that usually take `cpu_per_guard_s`.
    """

    def __init__(
        self,
        source: SwitchedSource,
        results: Results,
        selection: str,
        cpu_per_guard_s: float,
        deadline_s: float,
    ) -> None:
        self._cpu_per_guard_s = cpu_per_guard_s
        self._source, self._results = source, results
        self._selection, self._deadline_s = selection, deadline_s
        self._is_trial = self._has_failed = False
        self._passes_alone: dict[_Test, bool] = {}

    def pytest_load_initial_conftests(self) -> None:
        # An import hook that was installed earlier would be behind those of pytest and the kit.
        self._source.install()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed or not session.items:
            raise session.Interrupted("the tests could not be collected")
        tests_by_guard = self._record(session.items)
        if not tests_by_guard:
            raise session.Interrupted("the tests reach no guard in this process")
        gc.collect()
        gc.freeze()  # A collection in a child would copy all of the parent's memory.
        for index, guard in enumerate(self._source.guards):
            if time.monotonic() > self._deadline_s:
                break
            if self._results.needs_trial(guard, self._selection):
                outcome, test = self._try(index, tests_by_guard[index])
                self._results.add(guard, self._selection, outcome, test)
        return True

    def _record(self, items: list[pytest.Item]) -> dict[int, list[_Test]]:
        """Run the tests, and return the passing ones in which each guard makes a difference.

        They run in this process, so that the children inherit the codecs that they compile.
        """
        tests_by_guard = defaultdict(list)
        reached = self._source.switches.reached
        for item, following in zip(items, [*items[1:], None], strict=True):
            if time.monotonic() > self._deadline_s:
                pytest.exit("the time is up", returncode=0)
            reached.clear()
            self._source.clear_caches()
            self._has_failed = False
            cpu_s, start_s = time.process_time(), time.monotonic()
            item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
            test = _Test(item, time.process_time() - cpu_s, time.monotonic() - start_s)
            for index in () if self._has_failed else reached:
                tests_by_guard[index].append(test)
        return tests_by_guard

    def _try(self, index: int, candidates: list[_Test]) -> tuple[Outcome, str]:
        """Return the outcome without a guard, and the name of the test that failed."""
        while tests := list(self._cheapest(candidates)):
            outcome, last = self._run_forked(tests, index)
            if outcome is Outcome.SURVIVED:
                return outcome, ""
            # A test that depends on an earlier test, or on a thread, fails in any child.
            if last not in self._passes_alone:
                self._passes_alone[last] = self._run_forked([last], None)[0] is Outcome.SURVIVED
            if self._passes_alone[last]:
                return outcome, last.item.nodeid
        return Outcome.NOT_REACHED, ""

    def _cheapest(self, tests: list[_Test]) -> Iterator[_Test]:
        cpu_s = 0.0
        for test in sorted(tests, key=lambda test: test.cpu_s):
            if cpu_s < self._cpu_per_guard_s and self._passes_alone.get(test, True):
                cpu_s += test.cpu_s
                yield test

    def _run_forked(self, tests: list[_Test], removed: int | None) -> tuple[Outcome, _Test]:
        """Run tests in a child until one fails. Return the outcome and the last test started."""
        reading, writing = os.pipe()
        if not (child := os.fork()):
            self._source.switches.removed = removed
            self._source.clear_caches()
            self._run_and_exit(tests, writing)
        os.close(writing)
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        started_count = len(os.read(reading, len(tests)))
        os.close(reading)
        return _OUTCOME_BY_STATUS.get(status, Outcome.CRASHED), tests[started_count - 1]

    def _run_and_exit(self, tests: list[_Test], progress: int) -> NoReturn:
        self._is_trial = True
        status = _CRASHED_STATUS
        try:
            items = [test.item for test in tests]
            items[0].config.pluginmanager.set_blocked("terminalreporter")
            for test, following in zip(tests, [*items[1:], None], strict=True):
                os.write(progress, b".")
                # Each of these signals ends the process. Only the second depends on the load.
                signal.setitimer(signal.ITIMER_PROF, 1 + 2 * test.cpu_s)
                signal.setitimer(signal.ITIMER_REAL, 30 + 4 * test.elapsed_s)
                test.item.ihook.pytest_runtest_protocol(item=test.item, nextitem=following)
            status = 0
        finally:
            os._exit(status)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> None:
        if call.excinfo is None:
            return
        self._has_failed = True
        if self._is_trial:  # Exit before pytest spends time on formatting the failure.
            os._exit(_status_of(item, call.excinfo.value, call.duration))


def _status_of(item: pytest.Item, error: BaseException, elapsed_s: float) -> int:
    """Return the exit status that describes the failure of a test."""
    logged = "".join(text for _, _, text in item._report_sections)  # A broker may only log a crash.
    if _comes_from(error, _CRASHES) or any(f"\n{each.__name__}: " in logged for each in _CRASHES):
        return _CRASHED_STATUS
    # A busy machine can cause a timeout in real time. One in virtual time is usually immediate.
    if _comes_from(error, (TimeoutError, WaitTimedOut)) and elapsed_s >= _REAL_TIMEOUT_MIN_S:
        return _TIMED_OUT_STATUS
    return _CAUGHT_STATUS


def _comes_from(error: BaseException | None, kinds: tuple[type[Exception], ...]) -> bool:
    while error is not None and not isinstance(error, kinds):
        error = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error.__context__
    return error is not None
