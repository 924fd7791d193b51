"""A cluster node that runs minikafka or Apache Kafka as a child process."""

import signal
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryFile

from harness.brokers.broker import BrokerDied, RunningBroker, Software, new_id
from harness.brokers.processes import start_process
from harness.protocol.peer import Peer
from harness.third_party import apache

RESPONSE_TIMEOUT_S = 3.0


class Node(RunningBroker):
    """One node of a cluster. `launcher` is a command prefix, for example to enter a namespace."""

    def __init__(
        self,
        directory: Path,
        software: Software,
        node_id: int,
        host: str = "127.0.0.1",
        launcher: Sequence[str] = (),
    ) -> None:
        super().__init__(directory, software=software, node_id=node_id, host=host)
        self.launcher = list(launcher)
        self.directory_id = new_id()
        self.paused = False

    @property
    def is_running(self) -> bool:
        """Whether the node's process is running and not paused."""
        return self.process is not None and not self.paused and self.process.poll() is None

    @property
    def controller_address(self) -> str:
        return f"{self.host}:{self.controller_port}"

    @property
    def as_voter(self) -> str:
        return f"{self.node_id}@{self.controller_address}"

    def format_for(self, cluster_id: str, voters: str | None, *options: str) -> None:
        """Format the node with its software's storage tool.

        `voters` lists the initial controllers of a dynamic quorum.
        """
        arguments = ["format", f"--cluster-id={cluster_id}", "--config", str(self.properties_file)]
        arguments += options
        if apache.VERSION != apache.REFERENCE and "--release-version" not in options:
            # An older Apache Kafka cannot join a cluster that has minikafka's default levels.
            arguments += ["--release-version", apache.VERSION]
        if voters is not None:
            arguments += ["--initial-controllers", voters]
        if self.software is Software.APACHE:
            done = apache.run_tool("kafka-storage", *arguments)
            status, output = done.returncode, done.stdout + done.stderr
        else:
            command = [self.python, "-m", "minikafka.cli.main", "storage", *arguments]
            with TemporaryFile() as file:
                status = start_process(command, self.packages, file).wait()
                file.seek(0)
                output = file.read()
        if status:
            raise BrokerDied(f"format: {output.decode()}")

    def pause(self) -> None:
        """Send SIGSTOP. The node stops responding, but its connections stay open."""
        self.signal(signal.SIGSTOP)
        self.paused = True

    def resume(self) -> None:
        self.signal(signal.SIGCONT)
        self.paused = False

    def kill(self) -> None:
        super().kill()
        self.paused = False

    def signal(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def peer(self, timeout_s: float = RESPONSE_TIMEOUT_S) -> Peer:
        return Peer(self.host, self.port, timeout_s)

    def _command(self) -> list[str]:
        return [*self.launcher, *super()._command()]
