"""Makes the test run repeatable, tunes it for speed, and detects leaked file descriptors."""

import gc
import logging
import os
import signal
import sys
import time

import pytest
from harness.descriptors import closing_disks, open_files
from harness.environment import normalized

from minikafka.runtime.system import raise_descriptor_limit

pytest_plugins = [
    "harness.areas",
    "harness.brokers.forking",
    "harness.examples",
    "harness.failures",
    "harness.kafka_races",
    "harness.loop_errors",
    "harness.promises",
    "harness.selection",
    "harness.stacks.plugin",
]

LASTING_FILES_MAX = 2
"""A module may be the first to open the port reservations or the lock of a shared cluster."""
KEEPING_A_CLUSTER = ("tests/long_runs/drills/", "tests/long_runs/hosts/")
"""These tests leave files open, because the kit's plugin keeps its cluster until the run ends."""


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    environment = normalized(os.environ)
    for name in os.environ.keys() - environment.keys():
        del os.environ[name]
    os.environ.update(environment)
    if sys.platform != "win32":
        time.tzset()
    os.umask(0o022)  # Some tests ask what another user may do with their files.
    # The tests run brokers in this process, so it raises the limit as a broker process does. With
    # macOS's default of 256, a broker would not use sendfile.
    raise_descriptor_limit()
    gc.set_threshold(20_000, 10, 10)


def pytest_collection_finish():
    """Freeze the collected tests, which every full garbage collection would otherwise scan."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(specname="pytest_collection_finish")
def pytest_let_children_be_interrupted():
    """Let the programs that tests start receive Ctrl-C and Ctrl-\\ in a script's background job.

    Such a job ignores both signals, and children inherit an ignored signal, but not a handler.
    xdist's controller does not run this hook, so its workers keep ignoring them.
    """
    if sys.platform != "win32":
        for number in (signal.SIGINT, signal.SIGQUIT):
            if signal.getsignal(number) is signal.SIG_IGN:
                signal.signal(number, lambda *_: None)


def pytest_sessionfinish():
    """Save the data of `make coverage`, because xdist kills a worker that is slow to exit."""
    if (coverage := sys.modules.get("coverage")) and (measuring := coverage.Coverage.current()):
        measuring.save()


@pytest.fixture
def quiet():
    """Log only errors, which the scenarios check. Capturing the other messages would be slow."""
    logging.disable(logging.WARNING)
    yield
    logging.disable(logging.NOTSET)


@pytest.fixture
def abandoned_files():
    """Close the log files and directory locks that a test deliberately leaves open."""
    with closing_disks():
        yield


@pytest.fixture(scope="module")
def earlier_clients_ended():
    """End the librdkafka clients that earlier modules have left in reference cycles.

    Their threads write a line to the standard error for each failed attempt to reconnect.
    """
    gc.collect()


@pytest.fixture
def capfd(earlier_clients_ended, capfd):
    """Capture the file descriptors like pytest's fixture, without other modules' output."""
    return capfd


@pytest.fixture(scope="module", autouse=True)
def no_leaked_files(request):
    """Fail a module that leaves files open.

    Python warns about an unclosed socket or file object, but not about the raw descriptors that the
    broker uses for its logs.
    """
    before = open_files()
    yield
    leaked = len(open_files() - before)
    assert leaked <= LASTING_FILES_MAX or request.node.nodeid.startswith(KEEPING_A_CLUSTER), (
        f"{request.node.nodeid} left {leaked} files open; "
        "close them or use the fixture abandoned_files"
    )
