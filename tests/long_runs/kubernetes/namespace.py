"""Runs kubectl in a namespace that exists only for this run."""

import json
import re
import secrets
import shlex
import subprocess
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.waiting import wait_until

CLIENT_POD = "client"
TIMEOUT_S = 900
_PLAIN = re.compile(r"kubectl.*|kubecolor|oc|sudo|env|nice|nohup|time|timeout")
"""The programs that do not choose a cluster by themselves."""


class KubectlError(Exception):
    """kubectl, or the command that it ran in a pod, has failed."""


def uses_default_context(kubectl: Sequence[str]) -> bool:
    """Return whether a command is plain kubectl, without a choice of the cluster.

    Wrappers such as `k3s kubectl` choose the cluster themselves.
    """
    command = shlex.join(kubectl).removeprefix("sudo ")
    # kubectl takes an option's last value, and ignores an empty one.
    choices = dict(re.findall(r"(--context|--kubeconfig|\bKUBECONFIG)[= ](\S*)", command))
    if any(value not in ("", "''") for value in choices.values()):
        return False
    program = command.split()[0]
    return program.startswith("-") or bool(_PLAIN.fullmatch(Path(program).stem))


def _is_ready(pod: Any) -> bool:
    conditions = {each["type"]: each["status"] for each in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


class Namespace:
    """A namespace with a random name, to which all of its commands are confined."""

    def __init__(self, kubectl: Sequence[str]) -> None:
        self.name = f"minikafka-test-{secrets.token_hex(4)}"
        self.command = [*kubectl, f"--namespace={self.name}"]

    @contextmanager
    def created(self) -> Iterator[None]:
        # The API server then refuses pods that run as root or keep any privilege.
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        metadata = {"name": self.name, "labels": labels}
        self.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        try:
            yield
        finally:
            self.kubectl("delete", "namespace", self.name)

    def kubectl(self, *words: str, stdin: str = "") -> str:
        ended = subprocess.run(
            [*self.command, *words],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        if ended.returncode:
            raise KubectlError(f"kubectl {' '.join(words)[:100]} failed: {ended.stderr}")
        return ended.stdout

    def create(self, resource: object) -> None:
        self.kubectl("create", "--filename=-", stdin=json.dumps(resource))

    def minikafka(self, command: str) -> str:
        """Run a subcommand of `minikafka` in the client's pod."""
        return self.kubectl(
            "exec", CLIENT_POD, "--", "minikafka", *command.split(), "-b", "kafka:9092"
        )

    def pods(self) -> dict[str, Any]:
        """Return the pods of the Kafka nodes by name."""
        found = json.loads(self.kubectl("get", "pods", "--selector=app=kafka", "--output=json"))
        return {pod["metadata"]["name"]: pod for pod in found["items"]}

    def uid_of(self, pod: str) -> str:
        return str(self.pods()[pod]["metadata"]["uid"])

    def wait_until_ready(self, count: int, replaced_uids: Collection[str] = ()) -> None:
        """Wait until there are exactly `count` pods, all ready and none in `replaced_uids`."""

        def readiness() -> list[bool]:
            pods = self.pods().values()
            return [_is_ready(pod) and pod["metadata"]["uid"] not in replaced_uids for pod in pods]

        wait_until(
            readiness,
            lambda found: found == [True] * count,
            what=f"{count} ready pods",
            timeout_s=TIMEOUT_S,
            interval_s=2,
        )

    def evict(self, pod: str, *, dry_run: bool = False) -> bool:
        """Request a pod's eviction, and return whether the disruption budget has allowed it."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        path = f"/api/v1/namespaces/{self.name}/pods/{pod}/eviction"
        query = "?dryRun=All" if dry_run else ""
        try:
            self.kubectl("create", f"--raw={path}{query}", "-f", "-", stdin=json.dumps(eviction))
        except KubectlError as error:
            if "TooManyRequests" not in str(error):
                raise
            return False
        return True

    def diagnostics(self) -> str:
        """Return the state of the pods and claims, and the ends of the nodes' logs."""
        state = self.kubectl("get", "pods,persistentvolumeclaims,events")
        logs = "logs", "--selector=app=kafka", "--prefix", "--tail=40", "--ignore-errors"
        return state + self.kubectl(*logs)
