"""Runs a broker as a child process that tests can kill, stop and restart.

The same class starts minikafka or Apache Kafka from the same `server.properties`. A test can
therefore be validated against Apache Kafka, and a benchmark gives both the same work.
"""

import atexit
import base64
import os
import re
import secrets
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from functools import cache
from pathlib import Path
from typing import NamedTuple, Self

from harness.brokers import processes
from harness.brokers.processes import ForkedProcess, Process, start_process
from harness.protocol.peer import Peer, offsets_request
from harness.protocol.wire import Wire
from harness.third_party import apache
from harness.waiting import TIMEOUT_S, WaitTimedOut, wait_until
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.runtime.ports import CAN_RESERVE_PORTS, is_port_taken
from minikafka.server.node.formatting.creation import temporary_folders

if sys.platform == "win32":
    import msvcrt
else:
    import fcntl

PROJECT = processes.PROJECT
_NOT_YET_THE_LEADER = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


class Software(Enum):
    MINIKAFKA = "minikafka"
    APACHE = "kafka"


class BrokerDied(Exception):
    """The broker exited unexpectedly or did not respond.

    The message includes the end of its log.
    """


class KafkaNotReady(BrokerDied):
    """Apache Kafka did not start or become ready, so `harness.kafka_races` repeats the test."""


def target() -> Software:
    """Return the software under test: minikafka, unless MINIKAFKA_INTEROP_TARGET is `kafka`."""
    return Software(os.environ.get("MINIKAFKA_INTEROP_TARGET", "minikafka"))


# These ports are below the kernel's ephemeral range, so no outgoing connection can take the port of
# a broker that is restarting.
LISTENING_PORTS = range(12_000, 32_000)
_handed_out: set[int] = set()
_held: deque[socket.socket] = deque()
_HELD_MAX = 64
"""Only the latest ports stay bound, because each takes a file descriptor."""


@cache
def _reservations() -> int:
    """Open the file in which test processes reserve ports.

    A process locks the byte at each of its port numbers, and keeps the locks until it exits.
    """
    user = "" if sys.platform == "win32" else os.getuid()  # Windows has a directory per user.
    path = Path(tempfile.gettempdir(), f"minikafka-test-ports-{user}")
    return os.open(path, os.O_RDWR | os.O_CREAT, 0o600)


def free_port() -> int:
    """Reserve and return a port that is neither in use nor reserved by another test.

    On Linux, the port also stays bound, so that no other program finds it free. It refuses
    connections until a server with SO_REUSEADDR listens on it.
    """
    while True:
        port = secrets.choice(LISTENING_PORTS)
        if reserve_port(port):
            return port


def free_port_for_up() -> int:
    """Reserve a port for one broker of `minikafka up`, and the port that its controller gets."""
    while True:
        if reserve_port((port := free_port()) + 1000):
            return port


def reserve_port(port: int) -> bool:
    """Reserve `port` for this process. Return False if it is in use or already reserved."""
    if port in _handed_out:
        return False
    probe = socket.socket()
    try:
        probe.bind(("127.0.0.1", port))
        if sys.platform == "win32":
            os.lseek(_reservations(), port, os.SEEK_SET)
            msvcrt.locking(_reservations(), msvcrt.LK_NBLCK, 1)
        else:
            fcntl.lockf(_reservations(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
    except OSError:
        probe.close()
        return False
    _handed_out.add(port)
    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    _held.append(probe)
    _release_ports(keep=_HELD_MAX if CAN_RESERVE_PORTS else 0)
    return True


@atexit.register
def _release_ports(keep: int = 0) -> None:
    while len(_held) > keep:
        _held.popleft().close()


def new_id() -> str:
    """Return a random cluster or directory id. Tools would mistake a leading dash for an option."""
    while True:
        made = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
        if not made.startswith("-"):
            return made


class Listener(NamedTuple):
    """An additional listener of a node."""

    name: str
    port: int
    protocol: str = "PLAINTEXT"


class RunningBroker:
    """A combined broker and controller process on fixed loopback ports.

    The log directory outlives the process, so `kill()` followed by `start()` restarts the node with
    the same data and ports.
    """

    jvm_flags: tuple[str, ...] = apache.SERVER_FLAGS

    def __init__(
        self,
        directory: Path,
        settings: Mapping[str, str] | None = None,
        software: Software | None = None,
        *,
        node_id: int = 0,
        host: str = "127.0.0.1",
        packages: Path = PROJECT,
    ) -> None:
        """`packages` is the directory that contains the `minikafka` package to run."""
        self.directory = directory
        self.packages = packages
        self.software = software or target()
        self.node_id = node_id
        self.host = host
        self.port = free_port()
        self.controller_port = free_port()
        self.log_dir = directory / "data"
        self.properties_file = directory / "server.properties"
        self.output_file = directory / "broker.log"
        self.python = sys.executable
        self.process: Process | None = None
        directory.mkdir(parents=True, exist_ok=True)
        self.configure(settings or {})

    def configure(self, settings: Mapping[str, str]) -> None:
        """Rewrite `server.properties`. The settings take effect at the next start."""
        self.properties_file.write_text(
            "".join(f"{key}={value}\n" for key, value in self._settings(settings).items())
        )

    def _settings(self, overrides: Mapping[str, str]) -> dict[str, str]:
        settings = {
            **listener_settings(self),
            "node.id": str(self.node_id),
            "controller.quorum.voters": f"{self.node_id}@{self.host}:{self.controller_port}",
            "controller.listener.names": "CONTROLLER",
            "inter.broker.listener.name": "PLAINTEXT",
            "log.dirs": self.log_dir.as_posix(),
            "offsets.topic.replication.factor": "1",
            "offsets.topic.num.partitions": "1",
            "transaction.state.log.replication.factor": "1",
            "transaction.state.log.min.isr": "1",
            "share.coordinator.state.topic.replication.factor": "1",
            "share.coordinator.state.topic.min.isr": "1",
            "group.initial.rebalance.delay.ms": "0",
        }
        return settings | dict(overrides)

    @property
    def bootstrap(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def pid(self) -> int:
        assert self.process is not None, "the broker is not running"
        return self.process.pid

    def __enter__(self) -> Self:
        replace_taken_ports([self])
        self.format()
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def connect(self) -> Wire:
        return Wire(self.host, self.port)

    def format(self) -> float:
        """Format Apache Kafka's log directory with kafka-storage, and return the seconds it took.

        minikafka needs no formatting, so this returns 0 for it.
        """
        if self.software is Software.MINIKAFKA or (self.log_dir / "meta.properties").exists():
            return 0.0
        cluster_id = new_id()
        started = time.perf_counter()
        done = apache.run_tool(
            "kafka-storage",
            "format",
            "--cluster-id=" + cluster_id,
            "--config",
            str(self.properties_file),
        )
        if done.returncode:
            raise BrokerDied(f"kafka-storage format: {done.stdout.decode()}{done.stderr.decode()}")
        return time.perf_counter() - started

    def start(self, timeout_s: float = 60, *, until_listed: bool = True) -> float:
        """Start the broker, and return the seconds until its first ApiVersions response.

        With `until_listed`, also wait until the broker lists itself in Metadata, and until Apache
        Kafka serves its partitions. That time is not counted.
        """
        started = time.perf_counter()
        self.spawn()
        self._wait_for_response("ApiVersions", Wire.api_versions, timeout_s)
        elapsed = time.perf_counter() - started
        if until_listed:
            self._wait_for_response("Metadata", Wire.broker_ids, timeout_s)
            if self.software is Software.APACHE:
                self._wait_for_response("ListOffsets", self._serves_its_partitions, timeout_s)
        return elapsed

    def _serves_its_partitions(self, _: Wire) -> bool:
        """Kafka names itself as a partition's leader before its replica has that role."""
        with Peer(self.host, self.port) as peer:
            topics = peer.call(MetadataRequest(topics=None), 12).topics
            response = peer.call(offsets_request(topics, self.node_id), 7)
        codes = {each.error_code for topic in response.topics for each in topic.partitions}
        return codes.isdisjoint(_NOT_YET_THE_LEADER)

    def spawn(self) -> None:
        """Start the process without waiting for it to respond."""
        assert self.process is None, "the broker is already running"
        with self.output_file.open("ab") as output:
            # `python -m` imports from the working directory, installed or not.
            self.process = start_process(self._command(), self.packages, output)

    def _command(self) -> list[str]:
        if self.software is Software.APACHE:
            return apache.server_command(self.properties_file, self.jvm_flags)
        command = [self.python, "-m", "minikafka.broker", str(self.properties_file)]
        if not any(map(self.log_dir.resolve().is_relative_to, temporary_folders(os.environ))):
            # Benchmarks and long runs can keep their data in a lasting directory.
            command.append("--override=minikafka.cluster.creation.enable=true")
        return command

    def _wait_for_response(
        self, api: str, send: Callable[[Wire], object], timeout_s: float
    ) -> None:
        process = self.process
        assert process is not None

        def has_responded() -> bool:
            if process.poll() is not None:
                raise BrokerDied
            with self.connect() as wire:
                return bool(send(wire))

        # The benchmarks time real starts. Elsewhere, frequent polls only slow the start down.
        interval_s = 0.02 if isinstance(process, ForkedProcess) else 0.002
        try:
            # A node that is starting refuses or closes connections.
            wait_until(has_responded, timeout_s=timeout_s, interval_s=interval_s, tolerate=OSError)
        except BrokerDied, WaitTimedOut:
            state = f"exit code {process.poll()}"
            self.kill()
            kind = KafkaNotReady if self.software is Software.APACHE else BrokerDied
            raise kind(
                f"the broker did not respond to {api} ({state}):\n{self.output_tail()}"
            ) from None

    def output_tail(self, lines: int = 40) -> str:
        text = self.output_file.read_text(errors="replace") if self.output_file.exists() else ""
        return "\n".join(text.splitlines()[-lines:])

    def kill(self) -> None:
        """Kill the process with SIGKILL, so that it flushes and closes nothing."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def stop(self, timeout_s: float = TIMEOUT_S) -> int:
        """Send SIGTERM and return the exit status.

        Raises BrokerDied if the process does not exit.
        """
        assert self.process is not None, "the broker is not running"
        self.process.terminate()
        try:
            code = self.process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            self.kill()
            tail = self.output_tail()
            raise BrokerDied(
                f"the broker still runs {timeout_s} s after SIGTERM:\n{tail}"
            ) from None
        self.process = None
        return code

    def assert_alive(self) -> None:
        assert self.process is not None
        assert self.process.poll() is None, self.output_tail()


def replace_taken_ports(nodes: Sequence[RunningBroker]) -> bool:
    """Move the nodes away from ports on which another program has begun to listen.

    Call this before their first start. It rewrites their files, and returns whether it had to.
    """
    has_moved = False
    for node in nodes:
        listeners = re.findall("^listeners=.*", node.properties_file.read_text(), re.MULTILINE)
        for name in ("port", "controller_port"):
            old = rf"127\.0\.0\.1:{(port := getattr(node, name))}\b"
            if re.search(old, "".join(listeners)) and is_port_taken("127.0.0.1", port):
                setattr(node, name, port := free_port())
                for file in (each.properties_file for each in nodes):
                    file.write_text(re.sub(old, f"127.0.0.1:{port}", file.read_text()))
                has_moved = True
    return has_moved


def listener_settings(
    node: RunningBroker,
    *extra: Listener,
    roles: str = "broker,controller",
    controller_protocol: str = "PLAINTEXT",
) -> dict[str, str]:
    """Return the settings for the node's roles and listeners.

    A broker has the listener PLAINTEXT and the `extra` ones. A controller has CONTROLLER.
    """

    def urls(listeners: list[Listener]) -> str:
        return ",".join(f"{each.name}://{node.host}:{each.port}" for each in listeners)

    for_clients = [Listener("PLAINTEXT", node.port), *extra]
    controller = [Listener("CONTROLLER", node.controller_port, controller_protocol)]
    every = for_clients + controller
    bound = {"broker": for_clients, "controller": controller, "broker,controller": every}[roles]
    settings = {
        "process.roles": roles,
        "listeners": urls(bound),
        "advertised.listeners": urls(controller if roles == "controller" else for_clients),
    }
    if extra or controller_protocol != "PLAINTEXT":
        protocols = ",".join(f"{each.name}:{each.protocol}" for each in every)
        settings["listener.security.protocol.map"] = protocols
    return settings


def wait_for_output(node: RunningBroker, text: str) -> str:
    """Wait until the node's log contains `text`, and return the whole log."""
    return wait_until(
        lambda: node.output_file.read_text(errors="replace"),
        lambda output: text in output,
        what=f"{text!r} in the log",
    )
