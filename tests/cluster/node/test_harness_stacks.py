"""The failure of a test that times out shows where its child processes hang."""

import os
import subprocess
import sys

import pytest
from harness.brokers.broker import PROJECT

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="needs fork and signals")

HANGING_PROGRAM = """
import os, threading

def hang_in_a_thread(has_started):
    has_started.set()
    os.read(0, 1)

def hang_in_the_main_thread():
    os.write(1, b".")
    os.read(0, 1)

def hang_in_a_fork():
    os.write(1, b".")
    os.read(0, 1)
    os._exit(0)

os.fork() or hang_in_a_fork()
threading.Thread(target=hang_in_a_thread, args=[has_started := threading.Event()]).start()
has_started.wait()
hang_in_the_main_thread()
"""
FAILING_TESTS = """
import signal, subprocess, sys
import pytest
from harness.waiting import wait_until

@pytest.fixture
def child():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "program.py"], **pipes) as process:
        assert process.stdout.read(2) == b".."
        yield process

def test_killed_before_the_failure(child):
    try:
        child.wait(0.01)
    finally:
        child.kill()
        child.wait()

def test_condition(child):
    wait_until(child.poll, timeout_s=0.01)

@pytest.mark.timeout(3600, method="signal")
def test_limit_of_the_test(child):
    signal.raise_signal(signal.SIGALRM)  # A short limit could expire outside of this function.

def test_no_timeout(child):
    assert child.poll() == 0
"""


def test_a_timeout_shows_all_threads_and_forks_of_the_children(tmp_path):
    (tmp_path / "program.py").write_text(HANGING_PROGRAM)
    (tmp_path / "test_failing.py").write_text(FAILING_TESTS)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-ppytest_timeout", "-pharness.stacks.plugin"],
        cwd=tmp_path,
        env=os.environ
        | {"PYTHONPATH": str(PROJECT / "tests"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
    )
    _, *timeouts, other = done.stdout.split("_ test_")
    assert len(timeouts) == 3, done.stdout + done.stderr
    for failure in timeouts:
        for place in ("a_thread", "the_main_thread", "a_fork"):
            assert f" in hang_in_{place}\n" in failure
    assert "hang_in_" not in other
