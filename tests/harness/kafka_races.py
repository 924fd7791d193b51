"""A pytest plugin that repeats a test once if its only failure may be a race within Apache Kafka.

That is the case if Kafka did not start or become ready, or if it logged an error although all
other checks passed. Any other failure is final, also in a teardown, because wrong records or an
exception of ours can be a race of ours. The summary shows the first error of each repeated test,
and `.ci/run` copies the lines that start with `REPEATED:`.
"""

from collections.abc import Generator

import pytest
from _pytest.runner import runtestprotocol

from harness.brokers.broker import KafkaNotReady
from harness.failures import name_of

_FIRST_ERROR = "first error of Apache Kafka"


class KafkaLoggedError(AssertionError):
    """Apache Kafka has logged an unknown error. Raise this only after all other checks."""


class _Repeater:
    def __init__(self) -> None:
        self._errors: list[BaseException] = []
        """The exceptions of the current attempt."""
        self._final: BaseException | None = None
        """The latest race that failed a repeat. A shared fixture raises it for each later test."""

    def _is_race(self) -> bool:
        match self._errors:
            case [KafkaNotReady() | KafkaLoggedError() as error]:
                return error is not self._final
            case _:
                return False

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.failed and call.excinfo:
            self._errors.append(call.excinfo.value)
        return report

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> None:
        """End the shared fixtures too, because pytest would otherwise replay their exception."""
        if self._is_race() and not _first_error(item.user_properties):
            item.session._setupstate.teardown_exact(None)

    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> bool:
        item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
        self._errors = []
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
        if self._is_race():
            error = self._errors.pop()
            item.user_properties.append((_FIRST_ERROR, f"{type(error).__name__}: {error}"))
            reports = runtestprotocol(item, log=False, nextitem=nextitem)
            self._final = next(iter(self._errors), self._final)
        self._errors = []  # Their tracebacks would keep the test's files and clients alive.
        for report in reports:
            item.ihook.pytest_runtest_logreport(report=report)
        item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
        return True


def _first_error(properties: list[tuple[str, object]]) -> str:
    return str(dict(properties).get(_FIRST_ERROR, ""))


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(_Repeater())


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for reports in terminalreporter.stats.values():
        for report in reports:
            is_first = isinstance(report, pytest.TestReport) and report.when == "setup"
            if is_first and (error := _first_error(report.user_properties)):
                terminalreporter.line(f"REPEATED: {name_of(report)} after {error}", yellow=True)
