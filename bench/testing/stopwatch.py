"""A pytest plugin that prints, as JSON, when each phase of each test began and ended."""

import json
import time

import pytest


@pytest.hookimpl(tryfirst=True)
def pytest_collectstart(collector: pytest.Collector) -> None:
    """The kit begins to load its broker at this moment, so the clock starts here."""
    if isinstance(collector, pytest.Module):
        _say("collected", time.time(), time.time())


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _say(report.when, report.start, report.stop)


def _say(phase: str, start_s: float, stop_s: float) -> None:
    print("\nstopwatch", json.dumps([phase, start_s, stop_s]))
