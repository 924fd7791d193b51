"""Deliberate bugs in the log package, each of which removes one safety mechanism.

Each mutant is a context manager that patches one function. The bugs are realistic: they all pass
any test that has no crash and no damaged file.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from typing import Any
from unittest.mock import patch

import minikafka.server.log.formats.batches
import minikafka.server.log.producers.snapshots
import minikafka.server.log.recovery.crash_recovery
import minikafka.server.log.recovery.log_loader
import minikafka.server.log.recovery.segment_recovery
import minikafka.server.log.segments.indexing
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.formats.batches import find_batch
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.reading.batch_verifier import BatchVerifier
from minikafka.server.log.recovery.segment_recovery import SegmentRecovery
from minikafka.server.log.segments.indexing import load_offset_index
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.transaction_index import TransactionIndex
from minikafka.server.log.writing.unflushed_files import UnflushedFiles

Mutant = Callable[[], Any]


def _replace_with(owner: Any, name: str, replacement: Any) -> Mutant:
    return lambda: patch.object(owner, name, replacement)


async def _flush_nothing(unflushed: Any, recovery_point: int) -> bool:
    unflushed._take_paths()
    return True


def _take_no_paths(unflushed: Any) -> list[str]:
    unflushed._paths = []
    return []


async def _checkpoint_log_ends(checkpoints: Any) -> None:
    ends = {key: log.log_end_offset for key, log in checkpoints._logs.items()}
    checkpoints.recovery_points.offsets = ends
    await checkpoints.recovery_points.write()


@contextmanager
def _index_before_append() -> Iterator[None]:
    """Add the index entry before the write, which may then fail."""
    original = PartitionLog.append

    def append(self: Any, batch: memoryview, header: Any, leader_epoch: int, wall_ms: int) -> int:
        segment = self.segments.active
        if segment.size - segment.indexes._entry_position > self.segments.index_interval_bytes:
            last_offset = self.log_end_offset + header.last_offset_delta
            run_to_completion(load_offset_index(segment)).newest.entries.add(
                last_offset - segment.base_offset, segment.size
            )
            segment.indexes._entry_position = segment.size
        return original(self, batch, header, leader_epoch, wall_ms)

    with patch.object(PartitionLog, "append", append):
        yield


_roll = PartitionLog.roll


def roll_without_flushing_trim(log: Any, wall_ms: int, base_offset: int = -1) -> None:
    """Assume that a sealed `.log` file is unchanged if all its records are flushed."""
    path, waiting = log.segments.active.files.path(".log"), list(log._unflushed._paths)
    _roll(log, wall_ms, base_offset)
    if path not in waiting:
        log._unflushed._paths = [each for each in log._unflushed._paths if each != path]


async def _lower_nothing(checkpoints: Any, *_: Any) -> None:
    return None


def _nothing(*_: Any, **__: Any) -> None:
    return None


class _AlwaysEqual(int):
    """A checksum that never compares as unequal."""

    def __ne__(self, other: object) -> bool:
        return False

    __hash__ = int.__hash__


def _find_without_index_check(
    file: Any, offset: int, position: int, end: int, expected_last_offset: int, stop: int
) -> tuple[int, int, int, int]:
    return find_batch(file, offset, position, end, -1, stop)


def _verify_nothing(verifier: Any, segment: Segment, start: int, size: int) -> Any:
    yield
    return size


CRASHES: dict[str, Mutant] = {
    "fsync left out": _replace_with(UnflushedFiles, "flush_once", _flush_nothing),
    "names never made durable": _replace_with(UnflushedFiles, "_take_paths", _take_no_paths),
    "no CRC check in recovery": _replace_with(
        minikafka.server.log.formats.batches, "has_valid_crc", lambda batch: True
    ),
    "index entry before append": _index_before_append,
    "epoch cache not truncated": _replace_with(LeaderEpochs, "truncate_from_end", _nothing),
    "producer snapshot kept at a truncation": _replace_with(
        ProducerSnapshots, "delete_above", _nothing
    ),
    "recovery point before its fsync": _replace_with(
        DirectoryCheckpoints, "write_recovery_points", _checkpoint_log_ends
    ),
    "torn tail not cut": _replace_with(Segment, "truncate_file", _nothing),
    "segments kept behind a cut": _replace_with(
        minikafka.server.log.recovery.crash_recovery, "_drop_from", lambda *_: iter(())
    ),
    "deletion answered before its checkpoint": _replace_with(
        DirectoryCheckpoints, "keep_log_starts", _lower_nothing
    ),
    "truncation leaves the checkpoint above it": _replace_with(
        DirectoryCheckpoints, "lowered", lambda *_: nullcontext()
    ),
}
"""The mutants that the crash tests must detect."""

REORDERINGS: dict[str, Mutant] = {
    "trimmed segment not flushed": _replace_with(PartitionLog, "roll", roll_without_flushing_trim),
    "emptied log reuses offsets": _replace_with(
        minikafka.server.log.recovery.log_loader, "_was_being_emptied", lambda *_: False
    ),
}
"""The mutants that need a rare outcome of a power loss, which btrfs has shown."""

_resume = SegmentRecovery.resume


def _resume_without_producers(recovery: Any, *arguments: Any) -> Any:
    offset = yield from _resume(recovery, *arguments)
    recovery._loaded.producers.clear()
    return offset


SNAPSHOTS: dict[str, Mutant] = {
    "resumed without the producers": _replace_with(
        SegmentRecovery, "resume", _resume_without_producers
    ),
    "resumed with the later aborts": _replace_with(
        minikafka.server.log.recovery.segment_recovery,
        "restore_transaction_index",
        lambda *_: iter(()),
    ),
    "snapshot includes later appends": _replace_with(
        ProducerStates, "_copy_before_update", _nothing
    ),
    "unfinished snapshot kept at a truncation": _replace_with(
        ProducerSnapshots, "cancel_above", _nothing
    ),
    "producers kept at a truncation": _replace_with(ProducerStates, "replace_with", _nothing),
}
"""The mutants that the crash tests with snapshots must detect."""

FLIPS: dict[str, Mutant] = {
    "snapshot without CRC": _replace_with(
        minikafka.server.log.producers.snapshots, "crc32c", lambda data: _AlwaysEqual(0)
    ),
    "index believed": _replace_with(
        minikafka.server.log.segments.indexing, "find_batch", _find_without_index_check
    ),
    "preexisting batches believed": _replace_with(BatchVerifier, "intact_size", _verify_nothing),
    "transaction index believed": _replace_with(TransactionIndex, "needs_rebuild", False),
}
"""The mutants that the bit flip tests must detect."""
