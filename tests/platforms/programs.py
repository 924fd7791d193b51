"""Runs and interrupts minikafka's commands in ways that work on every operating system."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from subprocess import Popen

if sys.platform == "win32":
    import _winapi

MINIKAFKA = [sys.executable, "-m", "minikafka"]
PRESS_KEY = """
import ctypes, signal, sys
signal.signal(signal.SIGINT, signal.SIG_IGN), signal.signal(signal.SIGBREAK, signal.SIG_IGN)
kernel, pid, event = ctypes.WinDLL("kernel32"), int(sys.argv[1]), int(sys.argv[2])
kernel.FreeConsole()
assert kernel.AttachConsole(pid)
kernel.GenerateConsoleCtrlEvent(event, 0)
"""

Start = Callable[..., Popen[bytes]]


def press(process: Popen[bytes], key: str) -> None:
    if sys.platform == "win32":
        event = {"ctrl-c": signal.CTRL_C_EVENT, "ctrl-break": signal.CTRL_BREAK_EVENT}[key]
        subprocess.run([sys.executable, "-c", PRESS_KEY, str(process.pid), str(int(event))])
    else:
        process.send_signal({"ctrl-c": signal.SIGINT, "ctrl-break": signal.SIGTERM}[key])


def line_of(process: Popen[bytes]) -> str:
    assert process.stdout is not None
    line = process.stdout.readline()
    assert line, process.communicate()[1].decode()
    return line.decode()


def run(*words: str, stdin: bytes = b"") -> bytes:
    done = subprocess.run([*MINIKAFKA, *words], input=stdin, capture_output=True)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout


def is_running(pid: int) -> bool:
    try:
        if sys.platform == "win32":
            process = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, pid)
            state = _winapi.WaitForSingleObject(process, 0)
            _winapi.CloseHandle(process)
            return state == _winapi.WAIT_TIMEOUT
        os.kill(pid, 0)
    except OSError:
        return False
    return True
