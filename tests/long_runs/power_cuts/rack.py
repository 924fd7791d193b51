"""A cluster whose nodes keep their data on disks that can lose power."""

import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.brokers import cluster
from harness.brokers.broker import Software, new_id
from harness.brokers.cluster_client import ClusterClient
from harness.brokers.cluster_node import Node
from harness.waiting import TIMEOUT_S, WaitTimedOut, wait_until

from long_runs.power_cuts.disks import Disk, FileSystem
from long_runs.power_cuts.drives import Drives

DRIVE_COUNT = 6
"""This is enough for three nodes with two disks each."""

DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")

# With these intervals, every background job runs during a second or two of load.
_SETTINGS = {
    "auto.create.topics.enable": "false",
    "transaction.state.log.num.partitions": "1",
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "300",
    "log.cleaner.backoff.ms": "300",
    "log.segment.delete.delay.ms": "100",
    "log.roll.ms": "3000",
    "log.flush.offset.checkpoint.interval.ms": "700",
    "log.flush.start.offset.checkpoint.interval.ms": "900",
    "replica.high.watermark.checkpoint.interval.ms": "500",
    "metadata.log.max.record.bytes.between.snapshots": "2000",
    "metadata.max.retention.bytes": "10000",
    "metadata.log.segment.ms": "1000",
}
# The manual's promise needs no setting, so the controller chooses how topics are replicated. The
# other keys only restore the defaults that the harness lowers for a single node.
_OF_THREE_NODES = {
    key: value
    for key, value in cluster.SETTINGS.items()
    if key not in ("default.replication.factor", "min.insync.replicas")
}


class Layout(NamedTuple):
    """The hardware of a cluster, and how its nodes use it."""

    file_system: FileSystem
    node_count: int
    disk_count: int
    has_metadata_directory: bool
    has_dynamic_quorum: bool

    @property
    def kind(self) -> str:
        return f"{self.file_system.name}, {'1 node' if self.node_count == 1 else '3 nodes'}"

    def __str__(self) -> str:
        parts = [self.kind]
        parts += ["two disks each"] * (self.disk_count > 1)
        parts += ["metadata.log.dir"] * self.has_metadata_directory
        parts += ["a dynamic quorum"] * self.has_dynamic_quorum
        return ", ".join(parts)


class PoweredNode(Node):
    """A node that has a log directory on each of its disks, and formats them at its first start."""

    def __init__(self, directory: Path, node_id: int, cluster_id: str) -> None:
        super().__init__(directory, Software.MINIKAFKA, node_id, launcher=DIES_WITH_PARENT)
        self.disks: list[Disk] = []
        self._cluster_id = cluster_id

    @property
    def log_dirs(self) -> list[Path]:
        return [disk.path / "data" for disk in self.disks]

    @property
    def has_exited(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def find(self, pattern: str) -> list[Path]:
        """Return the paths in the log directories that match a glob pattern."""
        return [path for log_dir in self.log_dirs for path in log_dir.glob(pattern)]

    def _command(self) -> list[str]:
        return [*super()._command(), "--cluster-id", self._cluster_id]


class Rack(ClusterClient):
    """The nodes of a cluster, with their power supply."""

    def __init__(self, directory: Path, drives: Drives, layout: Layout, checkout: Path) -> None:
        """The nodes run the `minikafka` package in `checkout`."""
        self.layout = layout
        self._drives = drives
        self._cluster_id = new_id()
        self.powered = [
            PoweredNode(directory / f"node-{node_id}", node_id, self._cluster_id)
            for node_id in range(layout.node_count)
        ]
        super().__init__(self.powered)
        numbers = iter(range(DRIVE_COUNT))
        for node in self.powered:
            node.packages = checkout
            node.disks = [
                Disk(drives, next(numbers), layout.file_system, node.directory / f"disk-{index}")
                for index in range(layout.disk_count)
            ]

    @contextmanager
    def installed(self, settings: Mapping[str, str]) -> Iterator[None]:
        """Give the nodes new disks and their settings, and remove the disks after the block."""
        with ExitStack() as stack:
            for node in self.powered:
                for disk in node.disks:
                    stack.callback(disk.unmount)
                    disk.format_and_mount()
                stack.callback(node.kill)
                node.configure(self._settings_of(node) | dict(settings))
            if self.layout.has_dynamic_quorum and len(self.nodes) > 1:
                voters = ",".join(f"{node.as_voter}:{node.directory_id}" for node in self.nodes)
                for node in self.powered:
                    node.format_for(self._cluster_id, voters)
            yield

    def _settings_of(self, node: PoweredNode) -> dict[str, str]:
        settings = _SETTINGS | (_OF_THREE_NODES if len(self.nodes) > 1 else {})
        settings["log.dirs"] = ",".join(map(str, node.log_dirs))
        if self.layout.has_metadata_directory:
            settings["metadata.log.dir"] = str(node.disks[-1].path / "metadata")
        if self.layout.has_dynamic_quorum:
            addresses = ",".join(each.controller_address for each in self.nodes)
            settings["controller.quorum.bootstrap.servers"] = addresses
            settings["controller.quorum.voters"] = ""
        else:
            settings["controller.quorum.voters"] = ",".join(each.as_voter for each in self.nodes)
        return settings

    def spawn(self) -> None:
        """Start the processes of the nodes that have none."""
        for node in self.nodes:
            if node.process is None:
                node.spawn()

    def cut(
        self,
        victims: Sequence[PoweredNode],
        request_count: int,
        at_the_latest: Callable[[], object],
        timeout_s: float = TIMEOUT_S,
    ) -> bool:
        """Cut the victims' power at the `request_count`th write or flush of their drives.

        If the condition `at_the_latest` or the timeout comes first, cut it then and return False.
        """
        numbers = [disk.number for node in victims for disk in node.disks]
        pids = [node.pid for node in victims if not node.has_exited]
        self._drives.schedule_cut(numbers, pids, request_count)
        with suppress(WaitTimedOut):
            wait_until(lambda: self._drives.is_cut() or at_the_latest(), timeout_s=timeout_s)
        was_reached = self._drives.is_cut()
        self._drives.cut()
        return was_reached

    def reboot(self, victims: Sequence[PoweredNode], random: Random, name: str) -> None:
        """End the victims' processes, and mount what their disks have kept.

        No run repeats exactly, so this saves a copy of the disks in the folder `name`.
        """
        for node in victims:
            node.kill()
        for node in victims:
            with node.output_file.open("a") as output:
                output.write(f"-- {name}\n")
            for disk in node.disks:
                disk.reboot(Random(random.random()))
                copy = node.directory / name / disk.path.name
                shutil.copytree(disk.path, copy, ignore=shutil.ignore_patterns(".ballast-*"))
