"""What is known about a log before it is loaded, and what loading finds out."""

from collections.abc import Sequence
from typing import NamedTuple

from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.index_memory import IndexMemory
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.recovery.losses.loss_detection import Expectations
from minikafka.server.log.recovery.losses.loss_marks import LossMarks
from minikafka.server.log.segments.gaps import Gaps
from minikafka.server.log.segments.inventory import Inventory
from minikafka.server.log.segments.segment import Segment
from minikafka.server.settings.topic import TopicSettings


class LoadOptions(NamedTuple):
    """What is known about a log before it is loaded. See `PartitionLog.open_in_steps`."""

    clean: bool
    recovery_point: int
    log_start_offset: int
    settings: TopicSettings
    producer_expiration_ms: int
    wall_ms: int
    gaps_allowed: bool
    keep_below: int
    expected: Expectations | None
    index_memory: IndexMemory
    has_retention: bool

    @property
    def flushed_end(self) -> int:
        """The offset below which the log certainly had all records on disk."""
        return 0 if self.expected is None else self.expected.flushed_end


class LoadedLog:
    """The segments and derived state that `log_loader.load` has read or rebuilt for a log.

    `replayed_count` is the number of batches that it had to read. `written_paths` lists the files
    that it has changed without flushing them. `has_lost_end` is true if recovery has sealed the log
    before its flushed end, which `Expectations.may_end_early` allows. `last_snapshot` then holds
    the newest producer snapshot from before the recovery. `lost_offsets` lists the losses that have
    a note (see `loss_notes`).
    """

    def __init__(
        self,
        segments: list[Segment],
        gaps: Gaps,
        inventory: Inventory,
        marks: LossMarks,
        leader_epochs: LeaderEpochs,
        producers: ProducerStates,
        snapshots: ProducerSnapshots,
        log_end_offset: int,
    ) -> None:
        self.segments = segments
        self.gaps = gaps
        self.inventory = inventory
        self.marks = marks
        self.leader_epochs = leader_epochs
        self.producers = producers
        self.snapshots = snapshots
        self.log_end_offset = log_end_offset
        self.replayed_count = 0
        self.has_lost_end = False
        self.last_snapshot = b""
        self.lost_offsets: Sequence[range] = ()
        self.written_paths: list[str] = []

    def continue_at(self, offset: int, wall_ms: int) -> None:
        """Add an empty segment at `offset`, because nothing may be appended to the last one."""
        files = self.segments[-1].files
        directory = files.path(LOG_SUFFIX).rpartition("/")[0]
        self.segments.append(Segment.create(files.disk, directory, offset, wall_ms))
        self.written_paths.append(self.segments[-1].files.path(LOG_SUFFIX))
        self.log_end_offset = offset
