"""Runs the broker and the commands as processes, in ways that work on every operating system."""

import ctypes
import json
import os
import re
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from subprocess import PIPE, Popen
from typing import Any
from urllib.request import urlopen

import pytest
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.runtime.local_disk import LocalDisk
from minikafka.runtime.system import raise_descriptor_limit

MINIKAFKA = [sys.executable, "-m", "minikafka"]
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 7, -1)
PRESS_KEY = """
import ctypes, signal, sys
signal.signal(signal.SIGINT, signal.SIG_IGN), signal.signal(signal.SIGBREAK, signal.SIG_IGN)
kernel, pid, event = ctypes.WinDLL("kernel32"), int(sys.argv[1]), int(sys.argv[2])
if event == signal.CTRL_BREAK_EVENT and hasattr(ctypes.WinDLL("ntdll"), "wine_get_version"):
    # Wine does not deliver this event, so raise the signal as Windows' C library would.
    process = kernel.OpenProcess(0x1FFFFF, False, pid)
    raise_signal = ctypes.CDLL("ucrtbase")["raise"]
    assert kernel.CreateRemoteThread(process, None, 0, raise_signal, int(signal.SIGBREAK), 0, None)
else:
    kernel.FreeConsole()
    assert kernel.AttachConsole(pid)
    kernel.GenerateConsoleCtrlEvent(event, 0)
"""

Start = Callable[..., Popen[bytes]]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Start `minikafka` with a console of its own, and with `tmp_path` for temporary files."""
    options: dict[str, Any] = {"stdin": PIPE, "stdout": PIPE, "stderr": PIPE}
    if sys.platform == "win32":
        options["creationflags"] = subprocess.CREATE_NO_WINDOW
        # A CI runner may ignore Ctrl-C, and children would inherit that.
        ctypes.WinDLL("kernel32").SetConsoleCtrlHandler(None, False)
    with ExitStack() as running:

        def started(*words: str) -> Popen[bytes]:
            environment = os.environ | {"TMPDIR": str(tmp_path)}
            process = running.enter_context(Popen([*MINIKAFKA, *words], env=environment, **options))
            running.callback(process.kill)
            return process

        yield started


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


def is_unlocked(directory: Path) -> bool:
    with suppress(BlockingIOError):
        LocalDisk().lock(f"{directory}/.lock").release()
        return True
    return False


@pytest.mark.parametrize("key", ["ctrl-c", "ctrl-break"])
def test_key_shuts_the_broker_down_gracefully(start: Start, tmp_path: Path, key: str) -> None:
    broker = start("broker", "--dev", "--port=0")
    line_of(broker)
    press(broker, key)
    broker.wait(TIMEOUT_S)
    errors = broker.communicate()[1]
    assert broker.returncode == 0, errors
    assert b"starting graceful shutdown" in errors
    assert b"Traceback" not in errors
    assert list(tmp_path.iterdir()) == []


def test_broker_serves_more_than_512_connections(start: Start) -> None:
    raise_descriptor_limit()
    ready = json.loads(line_of(start("broker", "--dev", "--port=0", "--metrics-port=0")))
    with ExitStack() as held:
        address = ("127.0.0.1", ready["port"])
        clients = [held.enter_context(socket.create_connection(address)) for _ in range(600)]
        for client in clients:
            client.sendall(API_VERSIONS)
        assert {client.recv(8)[4:] for client in clients} == {struct.pack(">i", 7)}
        with urlopen(f"http://127.0.0.1:{ready['metrics'].split(':')[1]}/metrics") as metrics:
            assert b'networkProcessor="0"} 600' in metrics.read()


def test_commands_pass_bytes_through_pipes_unchanged(start: Start) -> None:
    at = ["-b", json.loads(line_of(start("broker", "--dev", "--port=0")))["bootstrap"]]
    lines = "añ☕\r\n\x1a\n".encode() + b"x" * 600_000 + b"\n"
    run("produce", "t", *at, stdin=lines)
    consumer = start("consume", "t", *at)
    assert "".join(line_of(consumer) for _ in range(3)).encode() == lines
    assert consumer.stdout is not None
    assert consumer.stderr is not None
    consumer.stdout.close()
    assert (consumer.wait(TIMEOUT_S), consumer.stderr.read()) == (141, b"")
    assert b"\r" not in run("completion", "bash")


@pytest.mark.parametrize("end", ["ctrl-c", "kill"])
def test_no_broker_outlives_up(start: Start, tmp_path: Path, end: str) -> None:
    data = tmp_path / "new data ☕"
    up = start("up", "--brokers=2", "--port=0", f"--data={data}")
    assert re.search(rf"2 brokers listen on .* data in {re.escape(str(data))}\.", line_of(up))
    if end == "kill":
        up.kill()
    else:
        press(up, end)
    assert (up.wait(TIMEOUT_S) == 0) is (end != "kill")
    for node_id in (1, 2):
        directory, log = data / f"broker-{node_id}", data / f"broker-{node_id}.log"
        wait_until(lambda: is_unlocked(directory) and b"INFO stopped" in log.read_bytes())  # noqa: B023
        assert (directory / ".kafka_cleanshutdown").exists()
