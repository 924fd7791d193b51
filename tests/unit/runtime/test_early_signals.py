"""A container's first process must stop at a signal that the image's start script has blocked."""

import signal
import subprocess
import sys

import pytest

FIRST_PROCESS = """
import os, signal, sys
from minikafka.runtime.early_signals import exit_on_stop_signal

signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGTERM, signal.SIGINT))
signal.raise_signal(int(sys.argv[1]))
os.getpid = lambda: 1
exit_on_stop_signal(is_failure=True)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="containers run on Linux")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_blocked_signal_ends_the_first_process(number):
    command = [sys.executable, "-c", FIRST_PROCESS, str(number.value)]
    assert subprocess.call(command) == 128 + number
