"""Lets a disk rename, replace and remove files that are still being flushed or sent (ADR 62).

The log closes a segment before it renames or removes the segment's files. The descriptor can
outlive that, because a flush may be running or a response may still refer to the file. POSIX does
not mind. Windows refuses to change the name of an open file, or of a directory that holds one.

So a disk first tries the change. If the change is refused, the disk waits for its flushes, closes
its descriptors below the affected paths, and tries again. A file that is still being sent follows
the rename and reopens itself under its new name. The real disk and the simulated disk share this
code, so the simulation tests it.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from typing import Generic, Protocol, TypeVar

from minikafka.runtime.system import change_name


class HeldFile(Protocol):
    """A file that can close its descriptor at any time and reopen `path` on its next use.

    `is_removed` is true once `path` no longer refers to this file, which must then not be reopened.
    """

    path: str
    is_removed: bool

    def close_descriptor(self) -> None: ...


F = TypeVar("F", bound=HeldFile)


class HeldFiles(Generic[F]):
    """The files that one disk holds open, and the renames and removals that affect them.

    `open` contains the files that have a descriptor. `lingering` contains the files that their
    owners have closed, but that are still being flushed or sent. The files keep both up to date.
    `finish_flushes` must block until the disk's background flushes have ended.
    """

    __slots__ = ("_finish_flushes", "lingering", "open")

    def __init__(self, finish_flushes: Callable[[], None]) -> None:
        self.open: dict[F, None] = {}
        self.lingering: dict[F, None] = {}
        self._finish_flushes = finish_flushes

    def rename(self, source: str, target: str, rename: Callable[[], None]) -> None:
        """Call `rename`, which must move the file or directory `source` to `target`."""
        self._change((source, target), rename)
        self._mark_removed((target,))
        for file in _below(self.lingering, (source,)):
            file.path = target + file.path.removeprefix(source)

    def remove(self, path: str, remove: Callable[[], None]) -> None:
        """Call `remove`, which must remove the file at `path` or replace it with another file."""
        self._change((path,), remove)
        self._mark_removed((path,))

    async def remove_in_background(
        self, paths: Sequence[str], remove: Callable[[], Awaitable[None]]
    ) -> None:
        """Await `remove`, which must remove the files and directory trees at `paths`."""
        self._mark_removed(paths)  # Do this first, so that no file is reopened during the removal.
        try:
            await remove()
        except PermissionError:
            self._let_go(paths)
            await remove()

    def _change(self, paths: Sequence[str], change: Callable[[], None]) -> None:
        try:
            change()
        except PermissionError:
            self._let_go(paths)
            change_name(change)  # Another program, such as a virus scanner, may hold a file too.

    def _let_go(self, paths: Sequence[str]) -> None:
        self._finish_flushes()
        for file in _below(self.open, paths):
            file.close_descriptor()

    def _mark_removed(self, paths: Sequence[str]) -> None:
        for file in _below(self.lingering, paths):
            file.is_removed = True


def _below(files: Collection[HeldFile], paths: Iterable[str]) -> list[HeldFile]:
    """Return the files that are at one of `paths` or inside one of them."""
    if not files:
        return []
    prefixes = tuple(f"{path}/" for path in paths)
    return [file for file in files if f"{file.path}/".startswith(prefixes)]
