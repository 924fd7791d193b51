"""What `minikafka up -- COMMAND` says about its cluster, and where its registry is."""

import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness.brokers.broker import free_port

UP = [sys.executable, "-P", "-m", "minikafka.cli.main", "up", "--brokers", "1"]
PRELUDE = """
import glob, json, os, socket, struct, sys
from urllib.request import ProxyHandler, build_opener

def call(route, **arguments):
    url, body = os.environ["MINIKAFKA_TEST_URL"] + route, json.dumps(arguments).encode()
    return json.load(build_opener(ProxyHandler({})).open(url, body))

def connect():
    host, port = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(":")
    return socket.create_connection((host, int(port)))

def ask(key):
    request = struct.pack(">hhih", key, 0, 1, 3) + b"old" + struct.pack(">i", 0)
    with connect() as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        connection.recv(4)
"""
DROPPED_VERSION = "ask(32)"  # Kafka 4 no longer has version 0 of DescribeConfigs.

needs_posix = pytest.mark.skipif(sys.platform == "win32", reason="it needs POSIX")


def up(directory, program, *options, **streams):
    return subprocess.run(
        [*UP, *options, "--", sys.executable, "-c", PRELUDE + program],
        env=os.environ | {"TMPDIR": str(directory), "MINIKAFKA_SCHEMA_REGISTRY": "other"},
        text=True,
        check=False,
        **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | streams,
    )


def test_a_failure_shows_an_early_refusal_among_the_last_events(tmp_path):
    routine = "for number in range(25): call('/create_topic', name='t%d' % number)"
    done = up(tmp_path, f"{DROPPED_VERSION}\n{routine}\nsys.exit(3)")
    assert (done.returncode, done.stdout) == (3, "")
    assert "Kafka 4 has dropped" in done.stderr
    assert "t24 created" in done.stderr
    assert "t0 created" not in done.stderr
    assert "No client connected" not in done.stderr


def test_a_success_is_silent_even_after_a_reset_and_faults(tmp_path):
    faults = "call('/faults/kill', node=1); call('/reset'); call('/faults/stop', node=1)"
    done = up(tmp_path, f"{DROPPED_VERSION}; {faults}")
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_a_success_without_a_client_is_pointed_out(tmp_path):
    done = up(tmp_path, "call('/create_topic', name='orders')")
    assert (done.returncode, done.stdout) == (0, "")
    (line,) = done.stderr.splitlines()
    assert line.startswith("minikafka up: No client connected to 127.0.0.1:")


@pytest.mark.skipif(sys.platform != "linux", reason="it finds the broker in /proc")
@pytest.mark.parametrize("status", [0, 1])
def test_a_broker_that_exited_is_named(status):
    def children(pid):
        return map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())

    program = f"print(os.getpid(), flush=True); input(); sys.exit({status})"
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    words = [*UP, "--", sys.executable, "-c", PRELUDE + program]
    with subprocess.Popen(words, text=True, **pipes) as process:
        command = int(process.stdout.readline())
        (fork_server,) = set(children(process.pid)) - {command}
        (broker,) = children(fork_server)
        os.kill(broker, signal.SIGKILL)
        errors = process.communicate("\n")[1]
    assert process.returncode == status
    assert "Broker 1 exited while the command ran." in errors
    assert ("node 1 has exited" in errors) == bool(status)


@needs_posix
@pytest.mark.parametrize("damage", ["os.remove(path)", "open(path, 'ab').write(bytes([0xC1]))"])
def test_damaged_files_do_not_change_the_status(tmp_path, damage):
    paths = "glob.glob(os.environ['TMPDIR'] + '/*/*/events')"
    done = up(tmp_path, f"{DROPPED_VERSION}\nfor path in {paths}: {damage}\nsys.exit(3)")
    assert done.returncode == 3
    assert done.stderr.startswith("minikafka up: cannot read the cluster's events")


@needs_posix
def test_a_report_that_nobody_reads_does_not_change_the_status(tmp_path):
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as pipe:
        assert up(tmp_path, "", stdout=pipe, stderr=pipe).returncode == 0


def test_a_variable_before_the_command_needs_env():
    done = subprocess.run([*UP, "--", "A={port}", "go"], capture_output=True, check=False)
    assert done.returncode == 127
    assert b"to set a variable, put env before it" in done.stderr


@pytest.mark.parametrize(("options", "more"), [(["--registry"], ""), ([], "# {registry}")])
def test_the_variable_names_the_clusters_own_registry(tmp_path, options, more):
    pytest.importorskip("aiohttp")
    urls = "[os.environ['MINIKAFKA_SCHEMA_REGISTRY'], call('/start_registry')]"
    given, own = json.loads(up(tmp_path, f"print(json.dumps({urls})) {more}", *options).stdout)
    assert given == own


def test_up_says_when_it_moves_the_registry():
    pytest.importorskip("aiohttp")
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = other.getsockname()[1]
        program = (
            "import sys; from minikafka import commands; from minikafka.cli.commands.up import "
            f"options; options.REGISTRY_PORT = {taken}; sys.exit(commands.minikafka())"
        )
        options = ["--faults", "--brokers", "1", "--port", str(free_port()), "--registry"]
        words = [sys.executable, "-c", program, "up", *options, "--exit-with-stdin"]
        done = subprocess.run(words, input="", capture_output=True, text=True, check=True)
    assert f"port {taken} is in use, so the registry gets another one" in done.stderr
    assert not json.loads(done.stdout)["registry"].endswith(f":{taken}")
