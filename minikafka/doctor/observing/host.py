"""Inspects a node's directories and process on the local machine, without locking or changing
anything.

The process is looked up in /proc. It cannot be found if /proc is missing or if the process belongs
to another user.
"""

from __future__ import annotations

import json
import os
import re
import stat
import tempfile
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.doctor.observations import Directory, Host, Process
from minikafka.runtime.disk.absence import is_directory, path_exists
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk_space import DiskSpace
from minikafka.runtime.system import descriptor_limits, disk_space, is_mounted_read_only
from minikafka.runtime.users import current_user_id, describe_user, user_id_of
from minikafka.server.log.directories.partition_directories import (
    STRAY_SUFFIX,
    is_journal,
    own_suffix,
    partition_of,
)
from minikafka.server.log.formats.checkpoints import META_PROPERTIES, MetaProperties
from minikafka.server.log.formats.loss_notes import describe_losses, noted_losses
from minikafka.server.log.formats.segment_files import DAMAGE_SUFFIX, LOG_SUFFIX
from minikafka.server.node.formatting.creation import temporary_folders
from minikafka.server.raft_core.election_state import FILE_NAME as QUORUM_STATE
from minikafka.server.raft_runtime.committed import CONFLICT_FILE
from minikafka.server.raft_runtime.inspection import StoredMetadata, inspect_stored
from minikafka.server.raft_runtime.storage import METADATA_LOG

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings

_LOCK: Final = ".lock"
_ENTRIES_MAX: Final = 200_000
"""The maximum number of files to check in one log directory. Checking this many files takes about a
second.
"""
_FULL_ACCESS: Final = os.R_OK | os.W_OK | os.X_OK
_DISPOSABLE: Final = re.compile(r"minikafka-[a-z0-9_]{8}")
"""The name of a folder that `--dev` creates, and removes when it exits."""


class User(NamedTuple):
    """The system user that runs a node."""

    user_id: int
    name: str
    group_ids: frozenset[int]

    @classmethod
    def of(cls, user: int | str) -> User:
        """Look up a user by name or id. Raises KeyError for an unknown name.

        An unknown id is accepted, because a container's user may have no name.
        """
        user_id = user_id_of(user) if isinstance(user, str) and not user.isdecimal() else int(user)
        return cls(user_id, *describe_user(user_id))

    def may(self, path: Path, access: int) -> bool:
        """Return whether this user has the given access to a path.

        For a user other than the current one, only the mode bits are checked, not POSIX ACLs.
        """
        if self.user_id == current_user_id():
            return os.access(path, access)
        status = path.stat()
        shift = 6 if status.st_uid == self.user_id else 3 if status.st_gid in self.group_ids else 0
        return self.user_id == 0 or status.st_mode >> shift & access == access


def observe_host(settings: BrokerSettings, user: User | None) -> Host:
    """Inspect the directories and the process of the node with the given settings.

    If `user` is None, it defaults to the owner of the node's process, or else to the current user.
    When run as root, it defaults to the owner of the data instead of root.
    """
    metadata_directory = settings.metadata_directory
    process = find_process(metadata_directory)
    start = Path(process.directory if process else ".").absolute()
    paths = [start / each for each in dict.fromkeys((metadata_directory, *settings.log_dirs))]
    user = user or User.of(_likely_user_id(process, paths[0]))
    metadata_log = paths[0] / METADATA_LOG
    return Host(
        user.name,
        [_directory(path, user) for path in paths],
        process,
        descriptor_limits()[1],
        _known_voters(metadata_log / QUORUM_STATE),
        _text(metadata_log / CONFLICT_FILE),
        _has_metadata(metadata_log),
        _orphaned_metadata(paths[0]),
    )


def _orphaned_metadata(path: Path) -> StoredMetadata | None:
    with suppress(OSError), closing(LocalDisk()) as disk:  # `_directory` finds unreadable files.
        if not path_exists(path / META_PROPERTIES):
            stored = inspect_stored(disk, str(path))
            return stored if stored.has_records else None
    return None


def _has_metadata(metadata_log: Path) -> bool:
    """Return whether the directory of the metadata log contains records or a snapshot.

    A directory that exists but cannot be read is assumed to contain them.
    """
    try:
        return any(
            each.suffix in (LOG_SUFFIX, ".checkpoint") and each.stat().st_size
            for each in metadata_log.iterdir()
        )
    except OSError as error:
        return not isinstance(error, FileNotFoundError) or path_exists(metadata_log)


def _likely_user_id(process: Process | None, path: Path) -> int:
    if process is not None:
        return process.user_id
    if current_user_id() == 0:
        with suppress(OSError):  # `_directory` reports a path that even root cannot use.
            return path.stat().st_uid
    return current_user_id()


def _text(path: Path) -> str | None:
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None


def _known_voters(path: Path) -> frozenset[int]:
    """Return the voter ids in a KRaft quorum state file.

    The result is empty if the file is unreadable or the quorum is dynamic.
    """
    try:
        return frozenset(each["voterId"] for each in json.loads(_text(path) or "")["currentVoters"])
    except ValueError, KeyError, TypeError:
        return frozenset()


# --- directories


def confirmed_space(space: DiskSpace, path: Path) -> DiskSpace:
    """Return `space`, without its inodes if it reports none free but `path` takes a new file."""
    if space.total_inodes and not space.free_inodes:
        with suppress(OSError), tempfile.TemporaryFile(dir=path):
            return space._replace(total_inodes=0)
    return space


def _directory(path: Path, user: User) -> Directory:
    there = next(each for each in (path, *path.parents) if os.access(each, os.F_OK))
    found = Directory(
        str(path),
        is_read_only=is_mounted_read_only(str(there)),
        space=confirmed_space(disk_space(str(there)), there),
        temporary_folder=_temporary_folder(path),
    )
    if link := next(filter(_is_dangling_link, (path, *path.parents)), None):
        return found._replace(damage=f"{link} is a link to {link.readlink()}, which does not exist")
    if not is_directory(there):
        return found._replace(damage=f"{there} is not a directory")
    forbidden = [each for each in reversed(there.parents) if not user.may(each, os.X_OK)]
    if not user.may(there, _FULL_ACCESS):
        forbidden.append(there)
    if there == path and os.access(path, os.R_OK | os.X_OK):
        found = _with_contents(_with_meta(found, path), path, user, forbidden)
    owned = [(str(each), User.of(each.stat().st_uid).name) for each in forbidden[:100]]
    return found._replace(forbidden=owned)


def _temporary_folder(path: Path) -> str | None:
    """Return the temporary folder that holds `path`, unless the data is disposable or on a volume
    that is mounted within that folder.
    """
    folders = temporary_folders(os.environ)
    real = Path(os.path.realpath(path))
    for each in (real, *real.parents):
        if str(each) in folders:
            return str(each)
        if os.path.ismount(each) or _DISPOSABLE.fullmatch(each.name):
            break
    return None


def _is_dangling_link(path: Path) -> bool:
    """Return whether the path is a dangling symbolic link, for example to an unmounted disk."""
    try:
        path.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError) and path.is_symlink()
    return False


def _with_meta(found: Directory, path: Path) -> Directory:
    text = _text(path / META_PROPERTIES)
    try:
        return found if text is None else found._replace(meta=MetaProperties.decode(text.encode()))
    except ValueError as error:
        return found._replace(damage=f"{META_PROPERTIES} is damaged ({error})")


def _with_contents(found: Directory, path: Path, user: User, forbidden: list[Path]) -> Directory:
    """Count a log directory's partitions and segments, and add inaccessible paths to `forbidden`.

    A running node may delete files and directories during the scan.
    """
    partition_count = segment_count = entry_count = 0
    strays, marks, lost_offsets = [], [], {}
    for entry in sorted(path.iterdir()):
        with suppress(FileNotFoundError, PermissionError):
            if entry.name.endswith(STRAY_SUFFIX) and is_directory(entry):
                strays.append((entry.name, sum(each.stat().st_size for each in entry.iterdir())))
            elif is_journal(entry.name) and is_directory(entry):
                found = found._replace(journal=str(entry))
                forbidden += _forbidden([entry], user, _FULL_ACCESS)
                forbidden += _forbidden(sorted(entry.iterdir()), user, os.R_OK | os.W_OK)
            elif entry.name == _LOCK:
                forbidden += _forbidden([entry], user, os.W_OK)
            elif not stat.S_ISDIR(entry.stat().st_mode):
                forbidden += _forbidden([entry], user, os.R_OK)
            elif (
                partition_of(entry.name) or own_suffix(entry.name)
            ) and entry_count < _ENTRIES_MAX:
                partition_count += entry.name != METADATA_LOG
                forbidden += _forbidden([entry], user, _FULL_ACCESS)
                names = [each.name for each in entry.iterdir()]
                entry_count += len(names)
                segment_count += sum(name.endswith(LOG_SUFFIX) for name in names)
                written = [entry / name for name in names if name.endswith((LOG_SUFFIX, "index"))]
                forbidden += _forbidden(written, user, os.R_OK | os.W_OK)
                if partition_of(entry.name):  # The log is not deleted or a copy.
                    marks += [entry / name for name in names if name.endswith(DAMAGE_SUFFIX)]
                    if losses := noted_losses(names):
                        lost_offsets[entry.name] = describe_losses(losses)
    return found._replace(
        partition_count=partition_count,
        segment_count=segment_count,
        strays=strays,
        lost_offsets=lost_offsets,
        damage_files=sorted(str(e) for e in marks if path_exists(e.with_suffix(LOG_SUFFIX))),
    )


def _forbidden(paths: list[Path], user: User, access: int) -> list[Path]:
    return [path for path in paths if not user.may(path, access) and path_exists(path)]


# --- the process


def find_process(directory: str) -> Process | None:
    """Return the process that has the lock file of a log directory open, or None if no such process
    is visible.

    A relative path is resolved against each process's working directory.
    """
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has exited or belongs to another user.
            lock = (folder / "cwd").readlink() / directory / _LOCK
            if not path_exists(lock):
                continue
            targets = _open_files(folder)
            if str(lock.resolve()) in targets and _is_this_node(folder, directory):
                return _process(folder, targets)
    return None


def variables_and_overrides(process: Process) -> tuple[dict[str, str], list[str]]:
    """Return the environment and the `--override` options of a running node. Raises OSError."""
    folder = Path(f"/proc/{process.pid}")
    variables, words = (os.fsdecode((folder / e).read_bytes()) for e in ("environ", "cmdline"))
    overrides = re.findall("\0--override[\0=]([^\0]*)", words)
    return dict(re.findall("([^\0=]+)=([^\0]*)", variables)), overrides


def _is_this_node(folder: Path, directory: str) -> bool:
    """Return whether the relative path `directory` refers to the same log directory for another
    process as it does for this process.

    The check is needed because nodes in other working directories may have the same relative
    `log.dirs`. Return True if this process sees no lock file at that path to compare with.
    """
    try:
        ours = Path(directory, _LOCK).stat()
    except OSError:  # After `sudo -u`, the working directory is often another user's home.
        return True
    return os.path.samestat(ours, (folder / "cwd" / directory / _LOCK).stat())


def _open_files(folder: Path) -> list[str]:
    targets = []
    for descriptor in (folder / "fd").iterdir():
        with suppress(FileNotFoundError):
            targets.append(str(descriptor.readlink()))
    return targets


def _process(folder: Path, targets: list[str]) -> Process:
    limits = (folder / "limits").read_text()
    return Process(
        pid=int(folder.name),
        user_id=int((folder / "status").read_text().partition("\nUid:")[2].split()[1]),
        directory=str((folder / "cwd").readlink()),
        file_limit=int(limits.partition("Max open files")[2].split()[0]),
        file_count=len(targets),
        socket_count=sum(target.startswith("socket:") for target in targets),
    )
