"""How much of its metadata log a node has seen committed, also before its last start (ADR 39).

Raft keeps the high watermark in memory, because every leader has all that is committed. A leader
that empty disks have elected has not, so two files lie beside the log, which Apache Kafka ignores:

    committed-offset     `END_OFFSET EPOCH` of the last committed batch that has changed anything
    metadata-conflict    why this node has left its quorum; removed when it is in one again
"""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.protocol.records.metadata.broker_registration_change_record import (
    BrokerRegistrationChangeRecord,
)
from minikafka.protocol.records.metadata.unfence_broker_record import UnfenceBrokerRecord

if TYPE_CHECKING:
    from minikafka.runtime.disk import Disk
    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.raft_runtime.batches import MetadataBatch

_LOG = logging.getLogger("minikafka.quorum")

COMMITTED_FILE: Final = "committed-offset"
CONFLICT_FILE: Final = "metadata-conflict"


class LogPosition(NamedTuple):
    """An end offset (exclusive) of the metadata log, and the epoch of the record before it."""

    end_offset: int = 0
    epoch: int = 0


def read_committed(disk: Disk, directory: str) -> LogPosition:
    """What `committed-offset` says; the log's beginning if it is missing or torn."""
    try:
        end_offset, epoch = disk.read_bytes(f"{directory}/{COMMITTED_FILE}").split()
        return LogPosition(int(end_offset), int(epoch))
    except (FileNotFoundError, ValueError):
        return LogPosition()


class CommittedOffset:
    """The log is known to be committed below `end_offset`.

    The file is written before a change is published, without an fsync: it outlives a kill. After a
    loss of power it may be older or gone, like in a directory of Apache Kafka or of an earlier
    version; `infer_from` then finds a lower bound in the log.
    """

    def __init__(self, disk: Disk, directory: str, log: PartitionLog) -> None:
        self._disk = disk
        self._directory = directory
        self._is_failing = False
        # In a copy of a running node's directory the file may be newer than the log.
        stored = read_committed(disk, directory)
        end_offset = min(stored.end_offset, log.log_end_offset)
        is_of_this_log = log.leader_epochs.at(end_offset - 1) == stored.epoch
        self.end_offset = end_offset if is_of_this_log else 0

    def infer_from(self, batch: MetadataBatch) -> None:
        """A broker is unfenced only after it has seen its registration committed, whose offset is
        its broker epoch. That holds even if `batch` itself is never committed.
        """
        for record in batch.records or ():
            if isinstance(record, UnfenceBrokerRecord):
                self.end_offset = max(self.end_offset, record.epoch + 1)
            elif isinstance(record, BrokerRegistrationChangeRecord) and record.fenced < 0:
                self.end_offset = max(self.end_offset, record.broker_epoch + 1)

    def advance(self, position: LogPosition) -> None:
        """A change that ends there is committed. A write that fails is tried with the next one."""
        if position.end_offset <= self.end_offset:
            return
        self.end_offset = position.end_offset
        self._write(COMMITTED_FILE, f"{position.end_offset} {position.epoch}")

    def note_conflict(self, text: str) -> None:
        """Leave the reason for the node's end where tools find it."""
        self._write(CONFLICT_FILE, text)

    def forget_conflict(self) -> None:
        with suppress(FileNotFoundError):
            self._disk.unlink(f"{self._directory}/{CONFLICT_FILE}")

    def _write(self, name: str, line: str) -> None:
        path = f"{self._directory}/{name}"
        try:
            self._disk.replace(path, f"{line}\n".encode())
        except OSError as error:
            if not self._is_failing:
                _LOG.warning("%s cannot be written: %s", path, error)
            self._is_failing = True
        else:
            self._is_failing = False
