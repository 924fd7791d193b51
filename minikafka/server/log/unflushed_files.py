"""The files of a log that are not flushed yet, and flushing them."""

import asyncio
from errno import EIO

from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import LEADER_EPOCHS, PARTITION_METADATA, encode_leader_epochs
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.log_state import LogState
from minikafka.server.log.segment_files import LOG_SUFFIX
from minikafka.server.log.segments import LogSegments


class UnflushedFiles:
    """The files of one log that an fsync is due for, beside the `.log` files behind its recovery
    point. `is_directory_new`: a loss of power may take the log's own names.
    """

    __slots__ = (
        "_being_flushed",
        "_directory",
        "_disk",
        "_failure",
        "_lock",
        "_log",
        "_paths",
        "_segments",
        "is_directory_new",
    )

    def __init__(self, disk: Disk, directory: str, segments: LogSegments, log: LogState) -> None:
        self._disk = disk
        self._directory = directory
        self._segments = segments
        self._log = log
        self._paths: list[str] = []
        # Those of them that an fsync is under way for.
        self._being_flushed: tuple[str, ...] = ()
        self._lock: asyncio.Lock | None = None
        # A failed fsync: the kernel forgets the pages, and the next one would "succeed".
        self._failure: OSError | None = None
        self.is_directory_new = False

    def add(self, *paths: str) -> None:
        """These files, or the names in a directory, have changed."""
        self._paths += paths

    def write_leader_epochs(self, epochs: LeaderEpochs) -> None:
        """Write their checkpoint if they have changed."""
        if epochs.dirty:
            path = f"{self._directory}/{LEADER_EPOCHS}"
            self._disk.replace(path, encode_leader_epochs(epochs.entries()))
            epochs.dirty = False
            self.add(path)

    def request_flush(self) -> None:
        """Tell whoever flushes this log that it should soon."""
        if self._log.on_flush_due is not None:
            self._log.on_flush_due(self._log)

    async def flush(self) -> int:
        """See `PartitionLog.flush`."""
        log = self._log
        wanted = log.log_end_offset
        if self._lock is None:
            self._lock = asyncio.Lock()
        async with self._lock:
            while (
                log.recovery_point < min(wanted, log.log_end_offset)
                or self._paths
                or self._being_flushed
            ):
                await self._flush_once()
            return log.recovery_point

    async def _flush_once(self) -> None:
        """One round of fsyncs over all that is not known to be durable."""
        self.require_no_failure()
        log, segments = self._log, self._segments
        unflushed = segments.from_offset(log.recovery_point)
        for segment in unflushed:
            segment.transaction_index.write_missing()
        end_offset, truncations = log.log_end_offset, segments.truncation_count
        # Kept until the fsync is over: a close meanwhile, or a cancelled flush, must not lose them.
        paths = self._being_flushed = (*self._being_flushed, *self._take_paths())
        try:
            for segment in unflushed:
                if segment in segments.all:
                    await segment.file.fsync()
            if paths:
                await self._disk.sync_paths(paths)
        except OSError as failure:
            # EIO even for a full disk: the kernel has dropped these pages, and room that comes
            # back does not bring them back.
            self._failure = OSError(EIO, failure.strerror, failure.filename)
            raise self._failure from failure
        self._being_flushed = ()
        if segments.truncation_count == truncations:  # else the flush proves nothing
            log.recovery_point = max(log.recovery_point, end_offset)

    def require_no_failure(self) -> None:
        """Raises OSError if a flush has failed: nothing may be said about durability any more."""
        if self._failure is not None:
            raise self._failure

    def take_all(self) -> list[str]:
        """Hand over all paths that must be made durable, `.log` files too, before a clean close."""
        log = self._log
        logs: list[str] = []
        if log.recovery_point < log.log_end_offset:
            behind = self._segments.from_offset(log.recovery_point)
            logs = [segment.files.path(LOG_SUFFIX) for segment in behind]
        return [*logs, *self._being_flushed, *self._take_paths()]

    def _take_paths(self) -> list[str]:
        paths, self._paths = self._paths, []
        if self.is_directory_new:
            self.is_directory_new = False
            # `partition.metadata` first: a log that is found without it is set aside as stray.
            paths += [
                f"{self._directory}/{PARTITION_METADATA}",
                self._segments.active.files.path(LOG_SUFFIX),
                self._directory,
            ]
        return paths
