"""Tests the exit statuses, output and signal handling of `minikafka-broker` as a subprocess."""

import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness.brokers.broker import free_port

PROJECT = Path(__file__).parents[3]
TIMEOUT_S = 30


def environment(**more: str) -> dict[str, str]:
    kept = {key: value for key, value in os.environ.items() if not key.startswith("KAFKA_")}
    return kept | more


def run(*words: str, python: tuple[str, ...] = (), **more: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, *python, "-m", "minikafka.broker", *words],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        cwd=PROJECT,
        env=environment(**more),
        check=False,
    )


@contextmanager
def broker(
    *words: str, mode: tuple[str, ...] = ("--dev", "--port", "0")
) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Start a broker on a free port, and yield the process and the port from its banner."""
    with subprocess.Popen(
        [sys.executable, "-m", "minikafka.broker", *mode, "--banner", *words],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=PROJECT,
        env=environment(),
    ) as process:
        try:
            assert process.stdout is not None
            first = process.stdout.readline()
            found = re.search(r"listens on 127\.0\.0\.1:(\d+)", first)
            assert found, f"{first!r} {process.communicate()[1]}"
            yield process, int(found[1])
        finally:
            process.kill()


def ended(process: subprocess.Popen[str]) -> tuple[int, str]:
    _, errors = process.communicate(timeout=TIMEOUT_S)
    return process.returncode, errors


def test_version_and_help() -> None:
    assert re.fullmatch(r"minikafka \d+\.\d+\.\d+\S*\n", run("--version").stdout)
    assert "--override KEY=VALUE" in run("--help").stdout


@pytest.mark.parametrize(
    ("words", "texts"),
    [
        (["--nope"], ["unknown option --nope", "--help"]),
        (["--override", "num.partitions=0"], ["num.partitions", "0", "at least 1"]),
        (["--override", "log.retention.ms=soon"], ["log.retention.ms", "soon", "LONG"]),
        (["--override", "listeners"], ["key=value"]),
        (["/nowhere/server.properties"], ["/nowhere/server.properties"]),
    ],
)
def test_usage_error_exits_with_status_2_and_one_line(words: list[str], texts: list[str]) -> None:
    done = run(*words)
    assert done.returncode == 2
    assert len(done.stderr.splitlines()) == 1
    for text in texts:
        assert text in done.stderr


def test_a_wrong_environment_variable_is_named_by_its_key() -> None:
    done = run("--dev", KAFKA_NUM_PARTITIONS="many")
    assert done.returncode == 2
    assert "num.partitions" in done.stderr


@pytest.mark.slow
def test_python_without_assertions_is_refused() -> None:
    done = run("--dev", python=("-O",))
    assert done.returncode == 2
    assert "python -O" in done.stderr


@pytest.mark.parametrize("loop", ["true", "false"])
def test_broker_starts_responds_and_stops(loop: str) -> None:
    settings = (
        f"minikafka.uvloop.enable={loop}",
        "no.such.key=1",
        "metric.reporters=com.example.X",
    )
    with broker(*(f"--override={setting}" for setting in settings)) as (process, port):
        with socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S) as client:
            client.sendall(bytes.fromhex("0000000a 0012 0000 0000002a ffff".replace(" ", "")))
            assert client.recv(8)[4:] == b"\x00\x00\x00\x2a"
        process.send_signal(signal.SIGTERM)
        code, errors = ended(process)
    assert code == 0
    assert errors.count("ignoring unknown setting no.such.key") == 1
    assert errors.count("have no effect in this version: metric.reporters") == 1
    # Test harnesses for Apache Kafka wait for these lines.
    assert "Transitioning from RECOVERY to RUNNING" in errors
    assert re.search(r"\[KafkaRaftServer nodeId=\d+\] Kafka Server started", errors)
    directory = re.search(r"formatted (\S+)", errors)
    assert directory
    assert not Path(directory[1]).exists()


def test_link_out_of_the_allowed_paths_exits_with_status_2(tmp_path: Path) -> None:
    allowed = tmp_path / "allowed"
    allowed.mkdir()
    (tmp_path / "secret").write_text("hunter2")
    (allowed / "rack").symlink_to("../secret")
    settings = (
        "config.providers=dir",
        "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider",
        f"config.providers.dir.param.allowed.paths={allowed}",
        f"broker.rack=${{dir:{allowed}:rack}}",
    )
    words = [f"--override={setting}" for setting in settings]
    done = run("--dev", "--port", "0", *words)
    assert done.returncode == 2
    assert f"add {tmp_path}/secret, to which {allowed}/rack links" in done.stderr
    assert "hunter2" not in done.stderr
    with broker(*words, f"--override={settings[2]},{tmp_path}/secret") as (process, _):
        process.send_signal(signal.SIGTERM)
        assert ended(process)[0] == 0


def test_sigint_shuts_down_gracefully() -> None:
    with broker() as (process, _):
        process.send_signal(signal.SIGINT)
        assert ended(process)[0] == 0


def test_port_in_use_exits_with_status_1_and_a_clear_message(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        done = run("--dev", "--port", str(port), "--override", f"log.dirs={tmp_path}")
    assert done.returncode == 1
    assert str(port) in done.stderr.splitlines()[-2] + done.stderr.splitlines()[-1]
    assert "Traceback" not in done.stderr


def test_directory_of_another_cluster_exits_with_status_1(tmp_path: Path) -> None:
    here = ("--override", f"log.dirs={tmp_path}")
    with broker(*here, "--cluster-id", "AAAAAAAAQACAAAAAAAAAAQ") as (process, _):
        process.send_signal(signal.SIGTERM)
        assert ended(process)[0] == 0
    done = run("--dev", "--port", "0", *here, "--cluster-id", "BBBBBBBBQACAAAAAAAAAAQ")
    assert done.returncode == 1
    assert "AAAAAAAAQACAAAAAAAAAAQ" in done.stderr
    assert "Traceback" not in done.stderr


def test_cluster_id_variable_formats_only_empty_directories(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for given in ("AAAAAAAAQACAAAAAAAAAAQ", "BBBBBBBBQACAAAAAAAAAAQ"):
        monkeypatch.setenv("CLUSTER_ID", given)
        with broker("--override", f"log.dirs={tmp_path}") as (process, _):
            process.send_signal(signal.SIGTERM)
            assert ended(process)[0] == 0
        meta = (tmp_path / "meta.properties").read_text()
        assert "cluster.id=AAAAAAAAQACAAAAAAAAAAQ" in meta


def test_kafka_properties_file_with_an_override(tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(
        "# a file for Kafka\nprocess.roles=broker,controller\nnode.id=7\n"
        "controller.quorum.voters=7@localhost:9093\n"
        "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n"
        f"controller.listener.names=CONTROLLER\nlog.dirs={tmp_path}/data\n"
    )
    free_ports = "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"
    command = [sys.executable, "-m", "minikafka.broker", str(file), "--banner"]
    process = subprocess.Popen(
        [*command, "--override", free_ports],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=PROJECT,
        env=environment(),
    )
    with process:
        assert process.stdout is not None
        assert "listens on 127.0.0.1:" in process.stdout.readline()
        process.send_signal(signal.SIGTERM)
        assert ended(process)[0] == 0
    assert "node.id=7" in (tmp_path / "data" / "meta.properties").read_text()


def test_startup_logs_scram_users_as_kafka_does(tmp_path: Path) -> None:
    """The fixtures of kafka-python wait for this line before they authenticate."""
    file = tmp_path / "server.properties"
    file.write_text(
        "process.roles=broker,controller\nnode.id=7\ncontroller.quorum.voters=7@localhost:9093\n"
        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n"
        f"controller.listener.names=CONTROLLER\nlog.dirs={tmp_path}/data\n"
    )
    storage = [sys.executable, "-m", "minikafka", "storage", "format", f"--config={file}"]
    users = [f"--add-scram=SCRAM-SHA-512=[name={name},password=a]" for name in ("alice", "b\nb")]
    command = [*storage, "--cluster-id=MkU3OEVBNTcwNTJENDM2Qk", *users]
    subprocess.run(command, cwd=PROJECT, env=environment(), timeout=TIMEOUT_S, check=True)
    with broker(str(file), mode=()) as (process, _):
        process.send_signal(signal.SIGTERM)
        _, errors = ended(process)
    said = re.findall(r"Replayed UserScramCredentialRecord creating new entry for (.*)\. ", errors)
    assert said == ["alice with mechanism SCRAM_SHA_512", r"b\nb with mechanism SCRAM_SHA_512"]


def test_second_signal_exits_immediately() -> None:
    program = (
        "import asyncio\n"
        "from minikafka.server.node import process\n"
        "process._SAME_SIGNAL_S = 0\n"
        "async def wait():\n"
        "    first = process._first_signal(None)\n"
        "    print('ready', flush=True)\n"
        "    print(await first, flush=True)\n"
        "    await asyncio.Event().wait()\n"
        "asyncio.run(wait())\n"
    )
    with subprocess.Popen(
        [sys.executable, "-c", program], stdout=subprocess.PIPE, text=True, cwd=PROJECT
    ) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == "ready\n"
        child.send_signal(signal.SIGTERM)
        assert child.stdout.readline() == f"{int(signal.SIGTERM)}\n"
        child.send_signal(signal.SIGINT)
        assert child.wait(TIMEOUT_S) == 128 + signal.SIGINT


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ("", "no other controller responds"),
        ("--standalone", "the only voter"),
        ("--initial-controllers {voters}", "no other controller responds"),
    ],
)
def test_container_that_may_not_create_a_cluster_exits(
    tmp_path: Path, arguments: str, reason: str
) -> None:
    own, other = (f"127.0.0.1:{free_port()}" for _ in range(2))
    voters = f"1@{own}:1AAAAAAAAAAAAAAAAAAAAQ,2@{other}:2AAAAAAAAAAAAAAAAAAAAQ"
    quorum = {"KAFKA_CONTROLLER_QUORUM_VOTERS": f"1@{own},2@{other}"}
    if arguments:
        quorum = {"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": f"{own},{other}"}
    done = run(
        "--override=minikafka.cluster.creation.enable=false",
        CLUSTER_ID="4L6g3nShT-eMCtK--X86sw",
        STORAGE_FORMAT_ARGS=f"--ignore-formatted {arguments.format(voters=voters)}",
        KAFKA_NODE_ID="1",
        KAFKA_PROCESS_ROLES="controller",
        KAFKA_LISTENERS=f"CONTROLLER://{own}",
        KAFKA_CONTROLLER_LISTENER_NAMES="CONTROLLER",
        KAFKA_LOG_DIRS=str(tmp_path / "data"),
        **quorum,
    )
    assert done.returncode == 1
    assert reason in done.stderr
    assert not list(tmp_path.iterdir())
