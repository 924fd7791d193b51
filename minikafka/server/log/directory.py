"""A log directory (`log.dirs`): whose it is, how it was left, and the logs in it.

meta.properties                     node.id, cluster.id and the directory's own id, for life
.lock                               held while a broker runs
.kafka_cleanshutdown                written last at a clean stop, removed first at the start
*-offset-checkpoint                 see `directory_checkpoints` and `compaction.cleaner_offsets`
<topic>-<partition>/                one log each, see `partition_directories`
"""

import logging
from collections.abc import Callable, Mapping
from random import Random
from uuid import UUID

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk, Lock
from minikafka.server.log.checkpoints import (
    CLEAN_SHUTDOWN,
    META_PROPERTIES,
    PARTITION_METADATA,
    MetaProperties,
    decode_clean_shutdown,
    encode_clean_shutdown,
    encode_partition_metadata,
)
from minikafka.server.log.compaction.cleaner_offsets import CleanerOffsets
from minikafka.server.log.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.errors import LogDirectoryError
from minikafka.server.log.partition_directories import (
    DELETE_SUFFIX,
    FUTURE_SUFFIX,
    STRAY_SUFFIX,
    FoundPartition,
    name_out_of_use,
    renamed_partition,
    scan_partitions,
)
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.settings.topic import TopicSettings

_LOG = logging.getLogger("minikafka.log")

NO_BROKER_EPOCH = -1

LOCK_FILE = ".lock"


class LogDirectory:
    """One locked log directory and the logs open in it.

    `was_clean` says how the last run ended and `previous_broker_epoch` in which registration (-1
    if unknown). `checkpoints` hold the offsets that outlive a restart, `cleaner_offsets` say how
    far the logs are clean. `future_paths` are the copies that the last process had begun, for logs
    that were to be moved here. `logs` may be read; it changes by `open_log`, `create_log`,
    `schedule_delete` and `set_aside`.
    """

    def __init__(self, disk: Disk, path: str, lock: Lock, meta: MetaProperties) -> None:
        self.disk = disk
        self._lock = lock
        self.path = path
        self.meta = meta
        self.logs: dict[TopicPartition, PartitionLog] = {}
        self.future_paths: dict[TopicPartition, str] = {}
        self._may_have_deleted_files = False
        self.was_clean = False
        self.previous_broker_epoch = NO_BROKER_EPOCH
        # (when to remove it, path) of partition directories renamed to `-delete`.
        self._deleted: list[tuple[int, str]] = []
        self.checkpoints = DirectoryCheckpoints(disk, path, self.logs)
        self.cleaner_offsets = CleanerOffsets(disk, path, self.logs)

    # -- start ------------------------------------------------------------------------------------

    @staticmethod
    def read_meta(disk: Disk, path: str) -> MetaProperties | None:
        """Whose directory this is; None if it was never formatted. LogDirectoryError if unclear."""
        file = f"{path}/{META_PROPERTIES}"
        if not disk.exists(file):
            return None
        try:
            return MetaProperties.decode(disk.read_bytes(file))
        except ValueError as fault:
            raise LogDirectoryError(file, str(fault)) from fault

    @staticmethod
    def write_meta(disk: Disk, path: str, meta: MetaProperties) -> None:
        """Format the directory (making it), or complete what an old Kafka wrote."""
        disk.mkdir(path, parents=True)
        disk.replace_atomically_now(f"{path}/{META_PROPERTIES}", meta.encode())

    @classmethod
    def open(
        cls, disk: Disk, path: str, *, node_id: int, cluster_id: str | None = None
    ) -> "LogDirectory":
        """Lock a formatted directory and read its checkpoints and marker; removes the marker.

        Raises LogDirectoryError if it is in use, another node's or cluster's, or unreadable.
        """
        meta = cls.read_meta(disk, path)
        if meta is None:
            raise LogDirectoryError(path, f"not formatted, it has no {META_PROPERTIES}")
        if meta.node_id != node_id:
            raise LogDirectoryError(path, f"belongs to node {meta.node_id}, this is node {node_id}")
        if cluster_id is not None and meta.cluster_id != cluster_id:
            raise LogDirectoryError(
                path, f"belongs to cluster {meta.cluster_id}, this is cluster {cluster_id}"
            )
        try:
            lock = disk.lock(f"{path}/{LOCK_FILE}")
        except BlockingIOError:
            raise LogDirectoryError(path, "another process holds its lock") from None
        try:
            directory = cls(disk, path, lock, meta)
        except LogDirectoryError:
            lock.release()
            raise
        marker = f"{path}/{CLEAN_SHUTDOWN}"
        if disk.exists(marker):
            directory.was_clean = True
            directory.previous_broker_epoch = decode_clean_shutdown(disk.read_bytes(marker))
            # Durable before the first append: a marker over a torn log is worse than none.
            disk.unlink(marker)
            disk.fsync_dir_now(path)
        return directory

    def scan(self, wall_ms: int) -> list[FoundPartition]:
        """The partition directories here, by name, without the metadata log's.

        Directories renamed for deletion fall due at `wall_ms`; strays stay. Raises
        LogDirectoryError for a folder that is none of these: Kafka refuses to start on one.
        """
        disk, path = self.disk, self.path
        found, deleted, future = scan_partitions(disk, path, was_clean=self.was_clean)
        self._deleted += [(wall_ms, path) for path in deleted]
        self.future_paths = {renamed_partition(path): path for path in future}
        for key in set(map(renamed_partition, deleted)) - {(f.topic, f.partition) for f in found}:
            self.checkpoints.forget(*key)
        return found

    # -- logs -------------------------------------------------------------------------------------

    def space(self) -> tuple[int, int]:
        """(size, usable bytes) of the volume that the directory lies on; raises OSError."""
        return self.disk.total_space(self.path), self.disk.free_space(self.path)

    def log_path(self, topic: str, partition: int) -> str:
        """Where a partition's log lives."""
        return f"{self.path}/{topic}-{partition}"

    def open_log(
        self,
        topic: str,
        partition: int,
        *,
        settings: TopicSettings,
        wall_ms: int,
        producer_expiration_ms: int,
        random: Random | None = None,
    ) -> PartitionLog:
        """Open a log that `scan` found, as clean as the directory was. CorruptLogError, OSError."""
        key = (topic, partition)
        assert key not in self.logs, f"{topic}-{partition} is open"
        log = PartitionLog.open(
            self.disk,
            self.log_path(topic, partition),
            topic=topic,
            partition=partition,
            settings=settings,
            wall_ms=wall_ms,
            clean=self.was_clean,
            producer_expiration_ms=producer_expiration_ms,
            recovery_point=self.checkpoints.recovery_points.offsets.get(key, 0),
            log_start_offset=self.checkpoints.log_start_offsets.offsets.get(key, 0),
            was_compacted=key in self.cleaner_offsets.compacted,
            random=random,
        )
        self.add(log)
        return log

    def add(self, log: PartitionLog) -> None:
        """Take an open log into use."""
        self.logs[log.topic, log.partition] = log
        log.segments.on_files_deleted = self._note_deleted_files
        self._may_have_deleted_files |= bool(log.segments.deleted_files)

    def _note_deleted_files(self) -> None:
        self._may_have_deleted_files = True

    def create_log(
        self,
        topic: str,
        partition: int,
        topic_id: UUID,
        *,
        settings: TopicSettings,
        wall_ms: int,
        producer_expiration_ms: int,
        random: Random | None = None,
    ) -> PartitionLog:
        """Make a new, empty log; an OSError leaves nothing of it. FileExistsError if it exists."""
        path = self.log_path(topic, partition)
        self.disk.mkdir(path)
        self.checkpoints.forget(topic, partition, durably=True)
        try:
            self.disk.replace(f"{path}/{PARTITION_METADATA}", encode_partition_metadata(topic_id))
            return self.open_log(
                topic,
                partition,
                settings=settings,
                wall_ms=wall_ms,
                producer_expiration_ms=producer_expiration_ms,
                random=random,
            )
        except OSError:
            for name in self.disk.listdir(path):
                self.disk.unlink(f"{path}/{name}")
            self.disk.rmdir(path)
            raise

    async def truncate_log(
        self,
        topic: str,
        partition: int,
        offset: int,
        is_wanted: Callable[[], bool] = lambda: True,
    ) -> None:
        """Cut a log to end at `offset`; see `PartitionLog.truncate_to`.

        A checkpoint that promises more is lowered first: recovery after a crash would begin behind
        what is written at the cut, or miss that the cut itself was lost. Nothing is cut if it is
        not `is_wanted` any more by then.
        """
        bases = self.logs[topic, partition].segments.base_offsets
        base_offset = max((base for base in bases if base <= offset), default=offset)
        await self.checkpoints.lower((topic, partition), base_offset, offset)
        if is_wanted():
            self.logs[topic, partition].truncate_to(offset)

    async def truncate_log_fully(
        self,
        topic: str,
        partition: int,
        offset: int,
        is_wanted: Callable[[], bool] = lambda: True,
    ) -> None:
        """Empty a log and let it begin at `offset`, lowering the checkpoints first."""
        await self.checkpoints.lower((topic, partition), offset, offset)
        if is_wanted():
            self.logs[topic, partition].truncate_fully_and_start_at(offset)

    def schedule_delete(
        self, topic: str, partition: int, unique: UUID, *, wall_ms: int, delay_ms: int
    ) -> None:
        """Take a log out of use and rename its directory; `purge` removes it after the delay."""
        path = self._rename(topic, partition, unique, DELETE_SUFFIX)
        self.checkpoints.forget(topic, partition)
        self._deleted.append((wall_ms + delay_ms, path))

    def discard_future(self, path: str, wall_ms: int) -> None:
        """Give up the copy of a log that was to be moved here. OSError."""
        deleted = path.removesuffix(FUTURE_SUFFIX) + DELETE_SUFFIX
        self.disk.rename(path, deleted)
        self._deleted.append((wall_ms, deleted))

    def set_aside(self, topic: str, partition: int, unique: UUID) -> str:
        """Rename the directory of a partition that is not this broker's; returns the new path."""
        path = self._rename(topic, partition, unique, STRAY_SUFFIX)
        _LOG.warning("%s: not in the metadata of this broker, set aside", path)
        return path

    def _rename(self, topic: str, partition: int, unique: UUID, suffix: str) -> str:
        log = self.logs.pop((topic, partition), None)
        if log is not None:
            log.close(clean=False)
        path = f"{self.path}/{name_out_of_use(topic, partition, unique, suffix)}"
        self.disk.rename(self.log_path(topic, partition), path)
        return path

    async def purge(self, wall_ms: int) -> None:
        """Remove directories and segments whose delay is over."""
        due = [path for due_ms, path in self._deleted if due_ms <= wall_ms]
        self._deleted = [entry for entry in self._deleted if entry[0] > wall_ms]
        if due:
            await self.disk.remove(due)
        if self._may_have_deleted_files:  # spares an idle broker a look at every log
            logs = [log for log in self.logs.values() if log.segments.deleted_files]
            self._may_have_deleted_files = bool(logs)
            for log in logs:
                await log.segments.purge(wall_ms)

    # -- stop -------------------------------------------------------------------------------------

    async def close(
        self,
        *,
        clean: bool,
        broker_epoch: int = NO_BROKER_EPOCH,
        high_watermarks: Mapping[TopicPartition, int] | None = None,
    ) -> None:
        """Close all logs and unlock; a clean close ends with the marker, after all is durable.

        An OSError on the way leaves no marker, so the next start recovers.
        """
        try:
            unsynced: list[str] = []
            for log in self.logs.values():
                unsynced += log.close(clean)
            if clean:
                await self.disk.sync_paths(unsynced)
                await self.checkpoints.write_recovery_points()
                await self.checkpoints.write_log_start_offsets()
                if high_watermarks is not None:
                    await self.checkpoints.write_high_watermarks(high_watermarks)
                marker = f"{self.path}/{CLEAN_SHUTDOWN}"
                await self.disk.replace_atomically(marker, encode_clean_shutdown(broker_epoch))
        finally:
            self._lock.release()
