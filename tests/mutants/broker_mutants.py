"""Planted bugs of a single broker, each of which breaks one guarantee as a careless change would.

Each mutant is applied with pytest's monkeypatch, and the simulation must report a violation.
"""

import asyncio
from collections.abc import Iterator, Sequence
from typing import Any

import pytest
from mutants.mutant import Mutant, Plant

from minikafka.protocol.types import Buffer
from minikafka.server.log.formats import batches
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.recovery import crash_recovery, log_loader
from minikafka.server.log.recovery.segment_recovery import SegmentRecovery
from minikafka.server.log.writing.snapshotter import Snapshotter
from minikafka.server.log.writing.unflushed_files import UnflushedFiles
from minikafka.server.node import log_directories
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.storage.absent_logs import AbsentLogs
from minikafka.server.replication.storage.log_manager import LogManager
from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.cluster.parameters import Durability
from minikafka.sim.cluster.scenario import run_cluster
from minikafka.sim.cluster.single_broker import FAULTS
from minikafka.sim.disk_jobs import DiskJobs
from minikafka.sim.file import SimFile


def mutant(
    plant: Plant,
    *symptoms: str,
    durability: Durability = "page-cache",
    faults: Sequence[str] = FAULTS,
) -> Mutant:
    def run(seed: int, until_violated: bool) -> ClusterOutcome:
        # The checkers that inspect the broker often report first. A symptom that a client sees
        # comes later, so a mutant that names a symptom must run to the end.
        stop_early = until_violated and not symptoms
        return run_cluster(
            seed, topology="1", durability=durability, faults=faults, until_violated=stop_early
        )

    return Mutant(plant, run, symptoms or ("",))


KILLS = ("kill", "kill at an operation")
POWER_LOSSES = ("power", "power at an operation")


def acknowledge_without_fsync(patch: pytest.MonkeyPatch) -> None:
    """Skip the fsync that flush.messages=1 requires."""

    flush_once = UnflushedFiles.flush_once

    async def forget(self: UnflushedFiles, recovery_point: int) -> bool:
        if self._directory.rpartition("/")[2].startswith("__"):
            return await flush_once(self, recovery_point)
        self._paths = []
        return True

    patch.setattr(UnflushedFiles, "flush_once", forget)
    patch.setattr(PartitionLog, "bytes_for_journal", lambda _: None)


def acknowledge_before_the_write(patch: pytest.MonkeyPatch) -> None:
    """Keep batches in a process buffer for 20 ms, and acknowledge them in the meantime."""
    write = SimFile.append

    def buffered(self: SimFile, buffers: Sequence[Buffer]) -> int:
        if not self.path.endswith(".log") or "__cluster" in self.path:
            return write(self, buffers)
        position, data = self.size, b"".join(buffers)
        self.size += len(data)

        def land() -> None:
            size, self.size = self.size, position
            write(self, (data,))
            self.size = max(size, self.size)

        asyncio.get_running_loop().call_later(0.02, land)
        return position

    patch.setattr(SimFile, "append", buffered)


def read_before_fsync(patch: pytest.MonkeyPatch) -> None:
    """Let consumers read records that are not flushed yet, despite flush.messages=1."""

    def advance(self: Partition) -> bool:
        moved = self.high_watermark < self.log.log_end_offset
        self.high_watermark = self.log.log_end_offset
        return moved

    patch.setattr(Partition, "advance_high_watermark", advance)


def recover_without_crc(patch: pytest.MonkeyPatch) -> None:
    """Make log recovery accept every batch with a plausible header, without checking its CRC."""
    patch.setattr(batches, "has_valid_crc", lambda batch: True)


def forget_directory_fsync(patch: pytest.MonkeyPatch) -> None:
    """Sync files, but not the directories that contain them."""

    def nothing(self: DiskJobs, path: str, before: int) -> Iterator[float]:
        yield 0.0

    patch.setattr(DiskJobs, "flush_names", nothing)


def forget_producers_at_recovery(patch: pytest.MonkeyPatch) -> None:
    """Drop the producer state, so that the broker cannot detect duplicates after a crash."""

    def nothing(*_: Any, **__: Any) -> None:
        return None

    def no_steps(*_: Any, **__: Any) -> Any:
        yield
        return 0

    patch.setattr(crash_recovery, "rebuild_producers", no_steps)
    patch.setattr(log_loader, "rebuild_producers", no_steps)
    patch.setattr(ProducerStates, "update", nothing)


def never_truncate(patch: pytest.MonkeyPatch) -> None:
    """Make log recovery leave a corrupt batch in the file."""
    patch.setattr(SimFile, "truncate", lambda self, size: None)


def replace_missing_logs_with_empty_logs(patch: pytest.MonkeyPatch) -> None:
    """Create empty logs for replicas on a missing disk, and format its empty mount point."""
    patch.setattr(AbsentLogs, "find", lambda *_: None)
    patch.setattr(log_directories, "is_real_directory", lambda directory: False)


def skip_log_start_checkpoint(patch: pytest.MonkeyPatch) -> None:
    """Respond to DeleteRecords without waiting for the checkpoint of the log start offset."""

    async def later(self: LogManager, partitions: Any) -> None:
        return None

    patch.setattr(LogManager, "keep_log_starts", later)


def snapshot_without_fsync(patch: pytest.MonkeyPatch) -> None:
    """Let a background snapshot advance the recovery point without flushing the segment."""
    take = Snapshotter.take

    async def take_without_segment(self: Any) -> None:
        file = self._segments.active.open_file()
        skipped.append(file)
        try:
            await take(self)
        finally:
            skipped.remove(file)

    def flush_others(self: SimFile) -> Iterator[float]:
        return iter(()) if self in skipped else flush_steps(self)

    flush_steps, skipped = SimFile.flush_steps, []
    patch.setattr(Snapshotter, "take", take_without_segment)
    patch.setattr(SimFile, "flush_steps", flush_others)


def forget_producers_when_resuming(patch: pytest.MonkeyPatch) -> None:
    """Resume recovery at a snapshot, but drop the snapshot's producers."""
    resume = SegmentRecovery.resume

    def resume_and_forget(self: Any, *arguments: Any) -> Any:
        offset = yield from resume(self, *arguments)
        self._loaded.producers.clear()
        return offset

    patch.setattr(SegmentRecovery, "resume", resume_and_forget)


MUTANTS: dict[str, Mutant] = {
    "fsync left out before the acknowledgement": mutant(
        acknowledge_without_fsync, "not durable", durability="fsync"
    ),
    "acknowledgement before the append": mutant(acknowledge_before_the_write, faults=KILLS),
    "high watermark before the fsync": mutant(read_before_fsync, "not durable", durability="fsync"),
    "recovery without CRC": mutant(
        recover_without_crc, "contains a corrupt batch", faults=POWER_LOSSES
    ),
    "rename without directory fsync": mutant(
        forget_directory_fsync, "could undo the creation", durability="fsync"
    ),
    "producers forgotten at recovery": mutant(forget_producers_at_recovery, faults=KILLS),
    "snapshot without fsync": mutant(snapshot_without_fsync, faults=POWER_LOSSES),
    "producers forgotten when resuming": mutant(
        forget_producers_when_resuming, "producer state", faults=POWER_LOSSES
    ),
    "torn tail not truncated": mutant(never_truncate, faults=POWER_LOSSES),
    "missing disk replaced by empty logs": mutant(
        replace_missing_logs_with_empty_logs, ", is lost", "changed from", faults=("missing disk",)
    ),
    "deletion answered before its checkpoint": mutant(
        skip_log_start_checkpoint, "was deleted, but is back", faults=("kill after deletion",)
    ),
}
