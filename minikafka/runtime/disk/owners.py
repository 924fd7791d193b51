"""Lets root run a tool on a node's directories without locking the node's user out of them.

Switching to that user would be simpler, but the user may not be able to reach the directories by
root's path, or to read the modules that the tool imports later.

That user can also place links in the directories. A *foreign link* is a symbolic or hard link to
something that the owner of its directory does not own. If root followed one, it could overwrite any
file, or give the user a copy of it.
"""

import errno
import logging
import os
import stat
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import takewhile
from pathlib import Path

from minikafka.runtime.disk.local_disk import LocalDisk, LocalLock, temporary_path
from minikafka.runtime.disk.local_file import LocalFile
from minikafka.runtime.disk.open_files import open_descriptor

_LOG = logging.getLogger("minikafka.storage")

_SEARCH = getattr(os, "O_PATH", os.O_RDONLY)
"""Opens a directory, on Linux without the permission to list it, which root can lack on NFS."""


class OwnerKeepingDisk(LocalDisk):
    """A disk on which everything that root creates belongs to the owner of its directory.

    Each call changes the owner before it returns or fails, so a tool may stop at any step.
    """

    def open(self, path: str, create: bool = True) -> LocalFile:
        if not create:
            return super().open(path, create=False)
        with _handing_over(path):
            return super().open(path)

    def replace(self, path: str, data: bytes) -> None:
        with _handing_over(path, temporary_path(path)):
            super().replace(path, data)

    def replace_atomically_now(self, path: str, data: bytes) -> None:
        with _handing_over(path, temporary_path(path)):
            super().replace_atomically_now(path, data)

    async def replace_atomically(self, path: str, data: bytes) -> None:
        with _handing_over(path, temporary_path(path)):
            await super().replace_atomically(path, data)

    def mkdir(self, path: str, parents: bool = False) -> None:
        ancestry = map(str, (Path(path), *Path(path).parents))
        missing = list(takewhile(lambda each: not self.exists(each), ancestry))
        with _handing_over(*reversed(missing)):
            super().mkdir(path, parents)

    def lock(self, path: str) -> LocalLock:
        with _handing_over(path):
            return super().lock(path)


def refuse_foreign_links(directory: str) -> None:
    """Raise PermissionError if this process is root's and the directory contains a foreign link."""
    if sys.platform == "win32" or os.geteuid() != 0:
        return
    if user := Path(directory).stat().st_uid:
        for path in sorted(Path(directory).iterdir()):
            _refuse_if_foreign(path, user, path.lstat(), path.stat())


def open_without_foreign_links(path: str, flags: int, mode: int) -> int:
    """Open a file, but raise PermissionError if root would reach it through a foreign link.

    Each step checks the descriptor that it has opened, so a link that appears meanwhile is found.
    """
    if sys.platform == "win32" or os.geteuid() != 0:
        return open_descriptor(path, flags, mode)
    file = Path(path).absolute()
    with ExitStack() as opened:
        fd = os.open(file.root, _SEARCH)
        opened.callback(os.close, fd)
        for step in reversed([file, *file.parents[:-1]]):
            directory = fd
            try:
                fd = _open_unchanged(directory, step.name, flags if step == file else _SEARCH, mode)
            except OSError as error:
                error.filename = path
                raise
            opened.callback(os.close, fd)
            entry = os.lstat(step.name, dir_fd=directory)
            _refuse_if_foreign(step, os.fstat(directory).st_uid, entry, os.fstat(fd))
        if flags & os.O_TRUNC:
            os.ftruncate(fd, 0)
        return os.dup(fd)


def _open_unchanged(directory: int, name: str, flags: int, mode: int) -> int:
    """Open a directory's entry without truncating it, and without creating a link's target."""
    if flags & os.O_CREAT:
        try:
            return os.open(name, flags | os.O_EXCL, mode, dir_fd=directory)
        except FileExistsError:
            if flags & os.O_EXCL:
                raise
    return os.open(name, flags & ~(os.O_CREAT | os.O_TRUNC), dir_fd=directory)


def _refuse_if_foreign(
    path: Path, user: int, entry: os.stat_result, target: os.stat_result
) -> None:
    is_link = not (os.path.samestat(entry, target) and _has_one_name(entry))
    if is_link and user not in (0, target.st_uid):
        reason = (
            f"this is a link to a file that the directory's owner (user {user}) does not own; run "
            f"the command as that user instead of root, for example with sudo -u '#{user}'"
        )
        raise PermissionError(errno.EACCES, reason, str(path))


def _has_one_name(status: os.stat_result) -> bool:
    return stat.S_ISDIR(status.st_mode) or status.st_nlink == 1


@contextmanager
def _handing_over(*paths: str) -> Iterator[None]:
    try:
        yield
    finally:
        for path in paths:
            try:
                with suppress(FileNotFoundError, NotADirectoryError):  # It was not created.
                    _give_to_owner_of_directory(Path(path))
            except OSError as error:  # Some file systems and containers forbid it even to root.
                _LOG.warning("cannot give %s to the owner of its directory: %s", path, error)


def _give_to_owner_of_directory(path: Path) -> None:
    """Change the owner of root's file or directory, but not of a link, which can lead anywhere.

    The calls use descriptors, so that the directory's owner cannot swap a name between them.
    """
    if sys.platform == "win32" or os.geteuid() != 0 or path.is_symlink():
        return
    with ExitStack() as opened:
        directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
        opened.callback(os.close, directory)
        entry = os.open(path.name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=directory)
        opened.callback(os.close, entry)
        owner, found = os.fstat(directory), os.fstat(entry)
        if found.st_uid == 0 and owner.st_uid != 0 and _has_one_name(found):
            os.fchown(entry, owner.st_uid, owner.st_gid)
