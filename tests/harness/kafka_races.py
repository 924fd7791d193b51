"""A pytest plugin that repeats a test once if its only failure may be a race within Apache Kafka.

That is the case if Kafka did not start or become ready, or if it logged an error although all
other checks passed. Any other failure is final, also in a teardown, because wrong records or an
exception of ours can be a race of ours. The summary shows the first error of each repeated test,
and `.ci/run` copies the lines that start with `REPEATED:`.
"""

from collections.abc import Generator

import pytest

from harness.brokers.broker import KafkaNotReady
from harness.failures import name_of

_REPEATED = "repeated"
"""The outcome of a first attempt that a race has ended. pytest does not count it as a failure."""


class KafkaLoggedError(AssertionError):
    """Apache Kafka has logged an unknown error. Raise this only after all other checks."""


def _is_race(error: BaseException) -> bool:
    """Return whether `error` is of Kafka's kinds, and did not replace an exception of the test."""
    origin = error.__context__ if error.__suppress_context__ and error.__context__ else error
    return isinstance(error, KafkaNotReady | KafkaLoggedError) and origin.__context__ is None


class _Repeater:
    def __init__(self) -> None:
        self._is_repeating = self._should_repeat = False
        self._final: BaseException | None = None
        """The latest race that failed a repeat. A shared fixture raises it for each later test."""

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if not (report.failed and call.excinfo):
            return report
        error = call.excinfo.value
        if call.when == "teardown" or error is self._final or not _is_race(error):
            self._should_repeat = False
        elif self._is_repeating:
            self._final = error
        else:
            self._should_repeat = True
            vars(report).update(outcome=_REPEATED, first_error=f"{type(error).__name__}: {error}")
        return report

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> None:
        """End the shared fixtures too, because pytest would otherwise replay their exception."""
        if self._should_repeat:
            item.session._setupstate.teardown_exact(None)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_protocol(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> Generator[None, object, object]:
        """Call the whole hook again, so that the repeat has a time limit of its own."""
        result = yield
        if self._should_repeat:
            self._should_repeat, self._is_repeating = False, True
            item.config.hook.pytest_runtest_protocol(item=item, nextitem=nextitem)
            self._is_repeating = False
        return result


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(_Repeater())


def pytest_report_teststatus(report: pytest.TestReport) -> tuple[str, str, str] | None:
    return (_REPEATED, "R", "REPEATED") if hasattr(report, "first_error") else None


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in terminalreporter.stats.get(_REPEATED, ()):
        terminalreporter.line(f"REPEATED: {name_of(report)} after {report.first_error}")
