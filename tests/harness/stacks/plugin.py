"""A pytest plugin that adds the stacks of all child processes to the report of a timeout.

It covers every thread of every Python process that inherits the tests' environment, including
forked and orphaned ones. The processes keep running. `startup/sitecustomize.py` is their side. The
plugin does nothing on Windows.
"""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from harness.brokers.processes import ForkedProcess
from harness.waiting import WaitTimedOut, wait_until

if sys.platform != "win32":
    import fcntl

_ANSWER_S = 2.0
"""How long to wait for the stacks of a process. One that is suspended never writes them."""


class ChildStacks:
    """Collects the stacks when a test fails, or earlier if the test kills a child that hangs."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._collected: str | None = None

    def collect_after(self, error: BaseException | None) -> None:
        """Collect the stacks if `error` is the first timeout in this phase of the test."""
        if self._collected is None and _is_timeout(error):
            files = filter(_is_locked, sorted(self._directory.iterdir()))
            self._collected = "\n".join(map(_request_stacks, files))

    def collecting_before(self, kill: Callable[[Any], None]) -> Callable[[Any], None]:
        def collect_and_kill(process: object) -> None:
            self.collect_after(sys.exception())
            kill(process)

        return collect_and_kill

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.failed:
            self.collect_after(call.excinfo.value if call.excinfo else None)
            if self._collected:
                report.sections.append(("Stacks of the child processes", self._collected))
        self._collected = None
        return report


def _is_timeout(error: BaseException | None) -> bool:
    """Return whether `error` is a timeout, or was raised while one was being handled."""
    while error is not None:
        if isinstance(error, subprocess.TimeoutExpired | TimeoutError | WaitTimedOut):
            return True
        if isinstance(error, pytest.fail.Exception) and str(error).startswith("Timeout"):
            return True  # This is pytest-timeout's limit for the whole test.
        error = error.__context__
    return False


def _is_locked(file: Path) -> bool:
    with file.open("rb") as opened:
        try:
            fcntl.lockf(opened, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError:
            return True
    return False


def _request_stacks(file: Path) -> str:
    """Signal the process that owns `file`, and return its command line and its stacks."""
    before = file.read_bytes()
    sizes = [len(before)]

    def has_finished_writing() -> bool:
        sizes.append(file.stat().st_size)
        return sizes[0] < sizes[-1] == sizes[-2]

    with suppress(ProcessLookupError, WaitTimedOut):
        os.kill(int(file.name), signal.SIGURG)
        wait_until(has_finished_writing, timeout_s=_ANSWER_S, interval_s=0.1)
    command = before.partition(b"\n")[0].decode()
    stacks = file.read_bytes()[len(before) :].decode() or "It did not respond.\n"
    return f"Process {file.name}: {command}\n{stacks}"


def pytest_configure(config: pytest.Config) -> None:
    if sys.platform == "win32":
        return
    directory = tempfile.mkdtemp(prefix="minikafka-test-stacks-")
    config.add_cleanup(partial(shutil.rmtree, directory, ignore_errors=True))
    stacks = ChildStacks(Path(directory))
    config.pluginmanager.register(stacks)
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    # `subprocess.run` and most helpers kill a child that hangs before the test can fail.
    for kind in (subprocess.Popen, ForkedProcess):
        patch.setattr(kind, "kill", stacks.collecting_before(kind.kill))
    patch.setenv("TEST_STACKS_DIRECTORY", directory)
    patch.setenv("PYTHONPATH", str(Path(__file__).with_name("startup")), prepend=os.pathsep)
