"""Runs `client.py` in a pod, and compares what it can read with what was acknowledged."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from long_runs.cluster_kills.verdict import Ledger, Row, Verdict
from long_runs.kubernetes import client
from long_runs.kubernetes.namespace import CLIENT_POD, TIMEOUT_S, KubectlError, Namespace

TOPIC = "load"
_CLIENT = ("/opt/minikafka/bin/python", "-c", Path(client.__file__).read_text(encoding="utf-8"))


class Writes(NamedTuple):
    """`errors` names the errors of the writes that failed for good."""

    errors: list[str]
    longest_wait_s: float


class Load:
    """Remembers the records that all steps so far have written."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace = namespace
        self._acknowledged: dict[Row, int] = {}

    def prepare(self, image: str) -> None:
        """Start the client's pod, and create the topic."""
        security = {
            "runAsNonRoot": True,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        container = {
            "name": CLIENT_POD,
            "image": image,
            "imagePullPolicy": "IfNotPresent",
            "command": ["sleep", "infinity"],
            "securityContext": security,
        }
        spec = {"containers": [container], "terminationGracePeriodSeconds": 0}
        namespace = self._namespace
        namespace.create(
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": CLIENT_POD}, "spec": spec}
        )
        namespace.kubectl("wait", "--for=condition=Ready", f"pod/{CLIENT_POD}", "--timeout=-1s")
        namespace.minikafka(f"topics create {TOPIC} --partitions {client.PARTITIONS}")

    def write_during(self, name: str, step: Callable[[], None], backlog_count: int) -> Writes:
        """Write `backlog_count` records at once, and then keep writing while `step` runs."""
        command = [*self._namespace.command, "exec", "--stdin", CLIENT_POD, "--", *_CLIENT]
        with subprocess.Popen(
            [*command, "write", TOPIC, name, str(backlog_count)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as writer:
            try:
                assert writer.stdout is not None
                if not writer.stdout.readline():
                    raise KubectlError("the writer has failed to start")
                step()
                output, _ = writer.communicate(timeout=TIMEOUT_S)
            finally:
                writer.kill()
        if not output:
            raise KubectlError("the writer has failed")
        counts, errors, longest_wait_s = json.loads(output)
        self._acknowledged |= {(name, index): count for index, count in enumerate(counts)}
        return Writes(errors, longest_wait_s)

    def verify(self) -> Verdict:
        ledger = Ledger()
        command = [*self._namespace.command, "exec", CLIENT_POD, "--", *_CLIENT, "read", TOPIC]
        lines = subprocess.check_output(command, text=True, timeout=TIMEOUT_S)
        for partition, writer, number in map(str.split, lines.splitlines()):
            ledger.take(writer, int(partition), int(number))
        return ledger.verify(self._acknowledged)
