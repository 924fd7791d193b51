"""Lets root run a tool on a node's directories without locking the node's user out of them.

Switching to that user would be simpler, but the user may not be able to reach the directories by
root's path, or to read the modules that the tool imports later.
"""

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

_LOG = logging.getLogger("minikafka.storage")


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
        has_one_name = stat.S_ISDIR(found.st_mode) or found.st_nlink == 1
        if found.st_uid == 0 and owner.st_uid != 0 and has_one_name:
            os.fchown(entry, owner.st_uid, owner.st_gid)
