"""Runs the broker and the commands as processes, in ways that work on every operating system."""

import json
import re
import socket
import struct
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.parse import urljoin
from urllib.request import urlopen

import pytest
from harness.schemas.registry_requests import HttpRegistry, record
from harness.waiting import TIMEOUT_S, wait_until
from platforms.programs import Start, line_of, press, run

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.system import raise_descriptor_limit

API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 7, -1)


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


@pytest.mark.parametrize("end", ["ctrl-c", pytest.param("kill", marks=pytest.mark.slow)])
def test_no_broker_outlives_up(start: Start, tmp_path: Path, end: str) -> None:
    data = tmp_path / "new data ☕"
    up = start("up", "--brokers=3", "--port=0", f"--data={data}")
    assert re.search(rf"3 brokers listen on .* data in {re.escape(str(data))}\.", line_of(up))
    if end == "kill":
        up.kill()
    else:
        press(up, end)
    assert (up.wait(TIMEOUT_S) == 0) is (end != "kill")
    for node_id in (1, 2, 3):
        directory, log = data / f"broker-{node_id}", data / f"broker-{node_id}.log"
        wait_until(lambda: is_unlocked(directory) and b"INFO stopped" in log.read_bytes())  # noqa: B023  # It is called at once.
        assert (directory / ".kafka_cleanshutdown").exists()


@pytest.mark.slow
def test_up_serves_the_console_and_a_registry_for_avro(start: Start, tmp_path: Path) -> None:
    ports = ["--port=0", "--console-port=0", "--registry-port=0"]
    up = start("up", "--brokers=1", "--console", "--registry", *ports, f"--data={tmp_path}")
    said = "".join(line_of(up) for _ in range(3))
    urls = dict(re.findall(r"(\w+) is at (\S+)", said))
    console, registry = urls["console"], urls["registry"]
    with urlopen(console) as page:
        assert page.headers.get_content_type() == "text/html"
        script = re.findall(r'<script[^>]* src="([^"]+)"', page.read().decode())[0]
    with urlopen(urljoin(console, script)) as module:
        assert module.headers.get_content_type() == "text/javascript"
    schema_id = HttpRegistry(registry).register("t-value", record("R", "a"))
    assert HttpRegistry(registry).get(f"/schemas/ids/{schema_id}/subjects") == ["t-value"]
    press(up, "ctrl-c")
    assert (up.wait(TIMEOUT_S), up.communicate()[1]) == (0, b"")


@pytest.mark.slow
def test_written_scripts_run(start: Start, tmp_path: Path) -> None:
    bootstrap = json.loads(line_of(start("broker", "--dev", "--port=0")))["bootstrap"]
    run("scripts", str(tmp_path / "bin"))
    script = tmp_path / "bin" / ("kafka-topics.bat" if sys.platform == "win32" else "kafka-topics")
    words = [script, "--bootstrap-server", bootstrap, "--topic", "t"]
    created = subprocess.run([*words, "--create", "--config", "segment.ms=9"], capture_output=True)
    assert (created.returncode, created.stdout) == (0, b"Created topic t.\n"), created.stderr
    assert subprocess.run([*words, "--create"], capture_output=True).returncode == 1
