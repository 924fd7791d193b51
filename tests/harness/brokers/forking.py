"""A pytest plugin that lets `processes` fork the brokers of the tests.

A test has the mark `real_start` if it is about the start itself, measures a broker's memory, or
needs the broker to be its child. Its brokers then get a new interpreter.
"""

import pytest

from harness.brokers.processes import CAN_FORK, FORK_SERVER

MEASURING_SUITES = ("tests/experiments/", "tests/long_runs/")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "real_start: starts its brokers instead of forking them")
    config.add_cleanup(FORK_SERVER.close)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if CAN_FORK:  # An import or an earlier test may have set a variable for good.
        FORK_SERVER.adopt_current_conditions()
    is_real = item.get_closest_marker("real_start") or item.nodeid.startswith(MEASURING_SUITES)
    FORK_SERVER.is_enabled = CAN_FORK and not is_real
