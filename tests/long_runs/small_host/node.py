"""Runs a node with the default settings, optionally under a memory limit, and reads its memory."""

import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.brokers.broker import RunningBroker, Software
from harness.protocol.peer import Peer

from long_runs.small_host.control_group import limited_group

PATIENCE_S = 600
"""The time limit for a step, which only ends a run that hangs."""
COORDINATOR_PARTITIONS = (
    "offsets.topic.num.partitions",
    "transaction.state.log.num.partitions",
    "share.coordinator.state.topic.num.partitions",
)


class Node(RunningBroker):
    """A node that runs in the control group `group`, unless that is None."""

    group: Path | None = None

    def _command(self) -> list[str]:
        if self.group is None:
            return super()._command()
        enter = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.group / "cgroup.procs")]
        return [*enter, *super()._command()]

    def connect(self) -> Peer:
        return Peer(self.host, self.port, PATIENCE_S)

    def restart_after_kill(self) -> None:
        self.assert_alive()
        self.kill()
        self.start(PATIENCE_S)

    @property
    def own_mib(self) -> float:
        """The node's resident memory, without its program files and the page cache."""
        return self._status_mib("RssAnon")

    @property
    def peak_mib(self) -> float:
        """The highest `own_mib` so far. It is too high if the kernel has evicted program files."""
        return self._status_mib("VmHWM") - self._status_mib("RssFile")

    def _status_mib(self, field: str) -> float:
        self.assert_alive()
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.split(f"{field}:")[1].split()[0]) / 1024


@contextmanager
def running(limit_mib: int | None = None, settings: dict[str, str] | None = None) -> Iterator[Node]:
    """Start a node in a temporary directory. If the block fails, print the end of its log."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory()))
        defaults = dict.fromkeys(COORDINATOR_PARTITIONS, "50")
        node = Node(directory, defaults | (settings or {}), Software.MINIKAFKA)
        if limit_mib is not None:
            node.group = stack.enter_context(limited_group(limit_mib << 20))
        stack.enter_context(node)
        try:
            yield node
        except Exception:
            status = node.process and node.process.poll()
            say(f"{node.output_tail(15)}\nThe node's exit status is {status}; -9 means a kill.")
            raise


def say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
