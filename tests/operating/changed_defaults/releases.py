"""Runs nodes, commands and programs from the installation of one release."""

import os
from contextlib import ExitStack
from pathlib import Path
from textwrap import dedent

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.brokers.cluster_node import Node
from harness.guides import Command

RELEASE = "1ff64ff9"
"""The commit of 0.14.0, with which the table compares this version."""
BOOTSTRAP = "MINIKAFKA_BOOTSTRAP_SERVER"
_IMPORTS = f"""
import os
from minikafka_client import *
from minikafka_client.blocking import Consumer, Producer, ShareConsumer
BOOTSTRAP = os.environ["{BOOTSTRAP}"]
"""


def _output(command: Command, status: int) -> str:
    assert command.wait(120) == status, "\n".join([command.process.args[-1], *command.lines])
    return "\n".join(command.lines)


class Release:
    """A terminal whose `python` and `minikafka` are those of the environment `installation`.

    The terminals of a test share `variables`, so all connect to the nodes that started last.
    """

    def __init__(
        self, installation: Path, directory: Path, variables: dict[str, str], cleanup: ExitStack
    ) -> None:
        self._bin = installation / "bin"
        self._directory = directory
        self._variables = variables
        self._cleanup = cleanup

    def start(self, script: str) -> Command:
        inherited = {k: v for k, v in os.environ.items() if not k.startswith(("PYTHON", "PYTEST"))}
        path = {"PATH": f"{self._bin}{os.pathsep}{os.environ['PATH']}"}
        words = ["bash", "-e", "-o", "pipefail", "-c", dedent(script)]
        command = Command(words, self._directory, inherited | path | self._variables)
        self._cleanup.callback(command.close)
        return command

    def start_python(self, program: str) -> Command:
        """Start a program that can use the SDK's names, its blocking clients and `BOOTSTRAP`."""
        (self._directory / "program.py").write_text(_IMPORTS + dedent(program))
        return self.start("python program.py")

    def run(self, script: str, status: int = 0) -> str:
        """Run a shell script, check its exit status, and return both of its outputs."""
        return _output(self.start(script), status)

    def python(self, program: str, status: int = 0) -> str:
        return _output(self.start_python(program), status)

    def install_on(self, *nodes: Node) -> None:
        """Stop the nodes, and let their next start use this release and a new log."""
        for node in nodes:
            if node.is_running:
                assert node.stop(CLUSTER_TIMEOUT_S) == 0
            node.kill()
            node.python, node.packages = str(self._bin / "python"), self._directory
            node.output_file.unlink(missing_ok=True)
            self._cleanup.callback(node.kill)
        self._variables[BOOTSTRAP] = ",".join(node.bootstrap for node in nodes)

    def serve(self, node: Node, settings: dict[str, str] | None = None) -> str:
        """Start or restart a node on this release, and return its log."""
        self.install_on(node)
        if settings is not None:
            node.configure(settings)
        node.start()
        return node.output_file.read_text()

    def serve_cluster(self, cluster: RunningCluster) -> None:
        self.install_on(*cluster.nodes)
        cluster.start()

    def refusal(self, node: Node) -> str:
        """Start a node that must exit with an error, and return its log."""
        self.install_on(node)
        node.spawn()
        assert node.process.wait(CLUSTER_TIMEOUT_S) != 0
        return node.output_file.read_text()
