"""A pytest plugin that prints the start and end time of each test phase as JSON."""

import json
import time

import pytest


@pytest.hookimpl(tryfirst=True)
def pytest_collectstart(collector: pytest.Collector) -> None:
    """Print the time at which pytest starts to collect a test module.

    The test kit starts loading a broker during that collection.
    """
    if isinstance(collector, pytest.Module):
        _print_phase("collected", time.time(), time.time())


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _print_phase(report.when, report.start, report.stop)


def _print_phase(phase: str, start_s: float, stop_s: float) -> None:
    print("\nstopwatch", json.dumps([phase, start_s, stop_s]))
