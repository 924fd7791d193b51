"""Gives the entries in a crashed run's journals to their logs, and then removes those journals.

After a crash, the journals are part of the logs. They stay, in all log directories, until each
entry has been appended and flushed, saved for the operator, or outdated by a deletion.

See docs/design/log.md#replaying-the-journal.
"""

import logging
from collections.abc import Callable, Sequence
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
    STRAY_SUFFIX,
    create_partition_directory,
    scan_strays,
)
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
        # These could not be saved yet. The keys are the folders in which they will be saved.
        self._unsaved: dict[str, _Unsaved] = {}

    @property
    def exist(self) -> bool:
        return any(directory.journal.is_inherited for directory in self._directories)

    # -- finding the logs of the entries ----------------------------------------------------------

    def mark_outdated(self) -> None:
        """Forbid the replay of each journal that is beside a clean shutdown marker.

        A backup has been restored over a crashed directory, so the entries are only saved. Call
        this before the marker is removed, which is the only sign of that.
        """
        for directory in self._directories:
            if directory.was_clean and directory.journal.is_inherited:
                directory.journal.mark_outdated()

    def read(self, assigned_name: Callable[[UUID, int], str | None]) -> Steps[None]:
        """Let the entries of this broker's replicas wait for their logs, and drop the others.

        `assigned_name` returns the topic's name if a partition is assigned to this broker. The
        entries of a stray log are saved in its folder, because the metadata may be what is
        outdated. An earlier start may have set that folder aside, and failed to save them.
        """
        unassigned: dict[LogId, list[LogEntries]] = {}
        for directory in self._directories:
            if not directory.journal.is_inherited:
                continue
            for log_id, entries in (yield from directory.journal.read_inherited()).items():
                topic_id, index = UUID(bytes=log_id[0]), log_id[1]
                if (topic := assigned_name(topic_id, index)) is not None:
                    waiting = self._waiting.setdefault((topic, index), _Waiting(topic_id))
                    waiting.entries[directory] = entries
                else:
                    unassigned.setdefault(log_id, []).append(entries)
                yield
        for directory in self._directories if unassigned else ():
            for stray in scan_strays(directory.disk, directory.path):
                if own := stray.topic_id and unassigned.get(
                    (stray.topic_id.bytes, stray.partition)
                ):
                    yield from self._save(stray.path, _Unsaved(directory, own, 0))
                yield

    def claim_lost_logs(
        self, may_create: Callable[[TopicPartition], bool]
    ) -> dict[TopicPartition, tuple[LogDirectory, UUID]]:
        """Return the directory and topic id of each log that `before_opening` will create.

        A power failure can take the folder of a new log, all of whose records are in a journal.
        """
        claimed = {}
        for key, waiting in self._waiting.items():
            complete = [
                directory
                for directory, entries in waiting.entries.items()
                if directory.journal.may_replay and not entries.start_offset
            ]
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
            for source in sorted(waiting.entries, key=lambda each: each is not directory):
                if source.journal.may_replay:
                    yield from replay(log, waiting.entries[source], self._wall_clock.now_ms())
            entries = list(waiting.entries.values())
            yield from self._save(log.directory, _Unsaved(directory, entries, log.log_end_offset))

    def opened(self, key: TopicPartition) -> None:
        """Record that a log is open, and has all the entries that `restore` could append."""
        self._waiting.pop(key, None)

    def _save(self, folder: str, unsaved: _Unsaved) -> Steps[None]:
        """Save the entries that cannot be appended. If that fails, let them wait."""
        directory, entries, end_offset = unsaved
        try:
            wall_ms = self._wall_clock.now_ms()
            yield from save_unreplayed(directory.disk, folder, entries, end_offset, wall_ms)
        except OSError as error:
            is_deleted = isinstance(error, FileNotFoundError) and folder.endswith(STRAY_SUFFIX)
            if not is_deleted:
                _LOG.warning("%s: could not save the journal's records here: %s", folder, error)
                self._unsaved[folder] = unsaved
                return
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
