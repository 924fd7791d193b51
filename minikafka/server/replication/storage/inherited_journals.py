"""Gives the entries in a crashed run's journals to their logs, and then removes those journals.

After a crash, the journals are part of the logs. They stay, in all log directories, until each
entry has been appended and flushed, saved for the operator, or outdated by a deletion.

See docs/design/log.md#replaying-the-journal.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple
from uuid import UUID

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.clock import WallClock
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.journal_replay import (
    drop_cached_tail,
    replay,
    save_unreplayed,
)
from minikafka.server.log.directories.partition_directories import (
    create_partition_directory,
    scan_partitions,
)
from minikafka.server.log.errors import is_shortage
from minikafka.server.log.formats.journal import LogId
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.recovery.journal_index import LogEntries
from minikafka.text.wording import some_of

_LOG = logging.getLogger("minikafka.log")


@dataclass(slots=True)
class _Waiting:
    """The entries of a log that is not open yet, by the directory whose journal has them."""

    topic_id: UUID
    entries: dict[LogDirectory, LogEntries] = field(default_factory=dict)
    lacks_folder: bool = False


class _Unsaved(NamedTuple):
    """Entries of which those beyond `end_offset` cannot be appended, and must be saved."""

    directory: LogDirectory
    entries: Sequence[LogEntries]
    end_offset: int


class InheritedJournals:
    """The journals that the previous run of a broker has left in its `directories`."""

    def __init__(self, directories: Sequence[LogDirectory], wall_clock: WallClock) -> None:
        self._directories = list(directories)
        self._wall_clock = wall_clock
        self._waiting: dict[TopicPartition, _Waiting] = {}
        # These wait for disk space. The keys are the folders in which they will be saved.
        self._unsaved: dict[str, _Unsaved] = {}

    @property
    def exist(self) -> bool:
        return any(directory.journal.is_inherited for directory in self._directories)

    # -- finding the logs of the entries ----------------------------------------------------------

    def discard_outdated(self) -> Steps[None]:
        """Replace each journal beside a clean shutdown marker with copies of what its logs lack.

        A backup has been restored over a crashed directory, so nothing may be appended. Call this
        before the marker is removed, which is the only sign of that.
        """
        for directory in self._directories:
            if directory.was_clean and directory.journal.is_inherited:
                logs = yield from directory.journal.read_inherited()
                for found in scan_partitions(directory.disk, directory.path)[0]:
                    own = found.topic_id and logs.get((found.topic_id.bytes, found.partition))
                    if own:  # After a clean shutdown, a recovery point is the end of its log.
                        saved = directory.checkpoints.offsets_of((found.topic, found.partition))
                        unsaved = _Unsaved(directory, [own], saved.recovery_point)
                        yield from self._save(found.path, unsaved)
                if not self._unsaved:
                    directory.journal.remove()

    def read(
        self,
        assigned_name: Callable[[UUID, int], str | None],
        strays: Mapping[LogId, tuple[LogDirectory, str]],
    ) -> Steps[None]:
        """Let the entries of this broker's replicas wait for their logs, and drop the others.

        `assigned_name` returns the topic's name if a partition is assigned to this broker. The
        entries of the logs that this start has set aside as `strays` are saved in their folders,
        because the metadata may be what is outdated.
        """
        of_strays: dict[LogId, list[LogEntries]] = {}
        for directory in self._directories:
            if directory.was_clean or not directory.journal.is_inherited:
                continue
            for log_id, entries in (yield from directory.journal.read_inherited()).items():
                topic_id, index = UUID(bytes=log_id[0]), log_id[1]
                if (topic := assigned_name(topic_id, index)) is not None:
                    waiting = self._waiting.setdefault((topic, index), _Waiting(topic_id))
                    waiting.entries[directory] = entries
                elif log_id in strays:
                    of_strays.setdefault(log_id, []).append(entries)
                yield
        for log_id, journaled in of_strays.items():
            holder, folder = strays[log_id]
            yield from self._save(folder, _Unsaved(holder, journaled, 0))

    def claim_lost_logs(
        self, may_create: Callable[[TopicPartition], bool]
    ) -> dict[TopicPartition, tuple[LogDirectory, UUID]]:
        """Return the directory and topic id of each log that `before_opening` will create.

        A power failure can take the folder of a new log, all of whose records are in a journal.
        """
        claimed = {}
        for key, waiting in self._waiting.items():
            complete = [each for each, own in waiting.entries.items() if not own.start_offset]
            if complete and may_create(key):
                waiting.lacks_folder = True
                claimed[key] = complete[0], waiting.topic_id
        return claimed

    def lacks_folder(self, key: TopicPartition) -> bool:
        """Return whether the folder of a log from `claim_lost_logs` has yet to be created."""
        return key in self._waiting and self._waiting[key].lacks_folder

    def retain(self, is_assigned: Callable[[str, int, UUID], bool]) -> None:
        """Drop the entries of the replicas that were removed while the logs were loading."""
        waiting = self._waiting.items()
        self._waiting = {key: each for key, each in waiting if is_assigned(*key, each.topic_id)}

    def forget(self, key: TopicPartition) -> None:
        """Drop the entries of a log that is being deleted."""
        self._waiting.pop(key, None)
        for directory in self._directories:
            self._unsaved.pop(directory.log_path(*key), None)

    # -- opening a log ----------------------------------------------------------------------------

    def before_opening(self, directory: LogDirectory, key: TopicPartition) -> None:
        """Prepare the folder of a log for its recovery. Raises what `create_log` raises."""
        folder = directory.log_path(*key)
        if self.lacks_folder(key):
            directory.finish_deletion(key, durably=True)  # A folder may have lost its topic id.
            create_partition_directory(directory.disk, folder, self._waiting[key].topic_id)
            self._waiting[key].lacks_folder = False
        elif self.exist:
            recovery_point = directory.checkpoints.offsets_of(key).recovery_point
            drop_cached_tail(directory.disk, folder, recovery_point)

    def restore(self, directory: LogDirectory, log: PartitionLog) -> Steps[None]:
        """Replay the entries of a log that is being opened or created in `directory`.

        The other directories' entries come last. They count because operators move folders.
        """
        if (waiting := self._waiting.get((log.topic, log.partition))) is not None:
            journals = sorted(waiting.entries, key=lambda each: each is not directory)
            entries = [waiting.entries[each] for each in journals]
            for each in entries:
                yield from replay(log, each, self._wall_clock.now_ms())
            yield from self._save(log.directory, _Unsaved(directory, entries, log.log_end_offset))

    def opened(self, key: TopicPartition) -> None:
        """Record that a log is open, and has all the entries that `restore` could append."""
        self._waiting.pop(key, None)

    def _save(self, folder: str, unsaved: _Unsaved) -> Steps[None]:
        """Save the entries that cannot be appended. After a shortage, let them wait."""
        directory, entries, end_offset = unsaved
        try:
            wall_ms = self._wall_clock.now_ms()
            yield from save_unreplayed(directory.disk, folder, entries, end_offset, wall_ms)
        except OSError as error:
            if not is_shortage(error):
                raise
            self._unsaved[folder] = unsaved
        else:
            self._unsaved.pop(folder, None)

    # -- removing the journals --------------------------------------------------------------------

    async def flush_recovered(self) -> None:
        """Flush what a crash has left unflushed, and remove the journals unless a log needs them.

        Even a log that had all its entries may have them only in the page cache. Without a journal,
        only the logs with `flush.messages=1` need a flush, because their high watermarks would hide
        acknowledged records. A log keeps the error of its flush, which the `LogFlusher` reports.
        Raises `OSError` if a journal cannot be removed.
        """
        if await self._flush():
            for directory in self._directories:
                if directory.journal.is_inherited:
                    directory.journal.remove()

    async def try_again(self, directory: LogDirectory) -> None:
        """Remove a directory's journal if `flush_recovered` had to keep it, but no log needs it any
        longer. Raises `OSError` if that directory fails.
        """
        journal = directory.journal
        if journal.is_inherited:
            for folder, unsaved in list(self._unsaved.items()):
                with suppress(OSError):  # The entries keep waiting, which the warning reports.
                    run_to_completion(self._save(folder, unsaved))
            # Another call may finish first, and the folder may then belong to a new journal.
            if await self._flush() and journal.is_inherited:
                journal.remove()

    async def _flush(self) -> bool:
        """Flush the recovered logs, and return whether that has made the journals unnecessary."""
        # A log that is opened during the flushes is not among them, so this comes first.
        obstacles = [f"{topic}-{index}" for topic, index in self._waiting]
        obstacles += [folder.rpartition("/")[2] for folder in self._unsaved]
        flushes_all = self.exist
        for directory in self._directories:
            behind = [
                key
                for key, log in directory.logs.items()
                if log.recovery_point < log.log_end_offset
                and (flushes_all or log.settings.flush_messages == 1)
            ]
            try:
                await directory.flush_logs(behind, with_failed=flushes_all and not obstacles)
            except OSError as error:
                obstacles.append(error.filename or directory.path)
        if obstacles and self.exist:
            _LOG.warning(
                "keeping the journal of the last crash, because its records of these partitions "
                "could not be stored yet: %s. Until their logs are online or deleted, flushes are "
                "slower, and each start counts as one after a crash",
                some_of(obstacles, 10),
            )
        # A closed log has not been flushed.
        return not obstacles and not any(each.journal.is_closed for each in self._directories)
