"""Removes the folders of deleted logs and of discarded copies, once their delay has passed."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from minikafka.runtime.disk import Disk
from minikafka.runtime.disk.held_files import is_in_use
from minikafka.server.log.directories.directory_checkpoints import DirectoryCheckpoints
from minikafka.server.log.segments.log_segments import grace_period

_LOG = logging.getLogger("minikafka.log")


class DeletedFolders:
    """The folders in one log directory that hold no partition's log, and wait for their removal."""

    def __init__(self, disk: Disk, checkpoints: DirectoryCheckpoints) -> None:
        self._disk = disk
        self._checkpoints = checkpoints
        self._grace_periods: dict[str, range] = {}
        self._has_postponed = False

    def add(self, path: str, wall_ms: int, delay_ms: int = 0) -> None:
        """Let the first `purge` after the delay remove a folder."""
        self._grace_periods[path] = grace_period(wall_ms, delay_ms)

    async def purge(self, wall_ms: int, *, at_once: bool) -> None:
        """Remove the folders whose delay has passed, or all of them `at_once`."""
        disk, periods = self._disk, self._grace_periods
        due = [path for path, period in periods.items() if at_once or wall_ms not in period]
        await self._checkpoints.write_removals()
        if self._checkpoints.recovery_points.has_removals:
            # A full disk has refused the write. Without its `-delete` directory, a log that still
            # has a recovery point would look lost, so only the files are removed for now.
            for path in due:
                with suppress(FileNotFoundError), self.postponing_if_in_use():
                    await disk.remove([f"{path}/{name}" for name in disk.listdir(path)])
        elif due and not await self._try_to_remove(due) and len(due) > 1:
            for path in due:  # One directory that is in use must not hold up the others.
                await self._try_to_remove([path])

    async def _try_to_remove(self, paths: list[str]) -> bool:
        with self.postponing_if_in_use():
            await self._disk.remove(paths)
            for path in paths:
                self._grace_periods.pop(path, None)
            return True
        return False

    @contextmanager
    def postponing_if_in_use(self) -> Iterator[None]:
        """Leave a removal to the next `purge` if another program has one of its files open."""
        try:
            yield
        except OSError as error:
            if not is_in_use(error):
                raise
            if not self._has_postponed:
                _LOG.warning(
                    "some deleted files are still in use, and are removed later: %s", error
                )
            self._has_postponed = True
