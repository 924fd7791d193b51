"""The system calls for Windows. The module `posix` has the same interface and documents it."""

import ctypes
import errno
import io
import mmap
import os
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

from minikafka.protocol.types import Buffer
from minikafka.runtime.disk_space import DiskSpace

assert sys.platform == "win32", "this module is only for Windows"

import _winapi
import msvcrt
from ctypes.wintypes import DWORD, HANDLE, MAX_PATH

_KERNEL32: Final = ctypes.WinDLL("kernel32")
_NTDLL: Final = ctypes.WinDLL("ntdll")

# -- files --------------------------------------------------------------------------------------

OPEN_FLAGS: Final = os.O_BINARY | os.O_NOINHERIT
HAS_SENDFILE: Final[bool] = False
_LOCKED_BYTE: Final = 1 << 30
"""The position of the byte that is locked. It is far beyond the end of the lock file, because a
lock also keeps other processes from reading, and a backup of the directory would then fail.
"""
_FILE_IN_USE: Final = (5, 32, 145)
"""ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION, and ERROR_DIR_NOT_EMPTY for a directory whose
deleted files are still open.
"""
_RETRY_DELAYS_S: Final = (0.001, 0.004, 0.015, 0.03, 0.05, 0.1, 0.3, 0.5)
_SHORT_PATH_MAX: Final = 240
"""Paths are limited to 260 UTF-16 code units, and those of new directories to 248."""
_EXTENDED: Final = "\\\\?\\"


def native_path(path: str) -> str:
    """Convert a long path to Windows' extended-length form, which has no limit on its total length.

    A short path is returned unchanged. The extended form would allow creating a directory with a
    reserved device name such as `con`, which most programs cannot remove.
    """
    full = os.path.abspath(path)
    if len(full.encode("utf-16-le", "surrogatepass")) <= 2 * _SHORT_PATH_MAX:
        return path
    if full.startswith(_EXTENDED):
        return full
    return f"{_EXTENDED}UNC{full[1:]}" if full.startswith("\\\\") else _EXTENDED + full


def pread(fd: int, size: int, position: int, /) -> bytes:
    os.lseek(fd, position, os.SEEK_SET)
    return os.read(fd, size)


def pwrite(fd: int, data: Buffer, position: int, /) -> int:
    os.lseek(fd, position, os.SEEK_SET)
    return os.write(fd, data)


def pwritev(fd: int, buffers: Sequence[Buffer], position: int, /) -> int:
    return pwrite(fd, b"".join(buffers), position)


def sendfile(socket_fd: int, fd: int, position: int, size: int) -> int:
    raise OSError(errno.ENOSYS, "Windows has no sendfile")


def change_name(change: Callable[..., None], *paths: str) -> None:
    """Rename or delete files by calling `change(*paths)`, and retry for up to a second while a file
    is in use.

    Virus scanners and indexers briefly open new files, which makes such a call fail.
    """
    for delay_s in _RETRY_DELAYS_S:
        try:
            return change(*paths)
        except OSError as error:
            if error.winerror not in _FILE_IN_USE:
                raise
        time.sleep(delay_s)
    return change(*paths)


def sync(fd: int) -> None:
    os.fsync(fd)


def sync_data(fd: int) -> None:
    os.fsync(fd)


def sync_path(path: str) -> None:
    """Flush a file. Directories are skipped, because `os.open` cannot open them."""
    path = native_path(path)
    if stat.S_ISDIR(os.stat(path).st_mode):
        return
    fd = os.open(path, os.O_RDWR | OPEN_FLAGS)  # Flushing requires write access.
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def start_syncing_everything() -> None:
    """Do nothing, because on Windows only an administrator may flush a whole file system."""


def lock_file(fd: int) -> None:
    os.lseek(fd, _LOCKED_BYTE, os.SEEK_SET)
    try:
        msvcrt.locking(fd, msvcrt.LK_NBLCK, 1)
    except OSError as error:
        if error.errno not in (errno.EACCES, 0):  # Wine sets no error number.
            raise
        raise BlockingIOError(errno.EAGAIN, "another process has locked the file") from error


def deter_cleaners(directory: str) -> int | None:
    return None


def disk_space(path: str) -> DiskSpace:
    usage = shutil.disk_usage(native_path(path))
    return DiskSpace(usage.free, usage.total)


def is_mounted_read_only(path: str) -> bool:
    return False


def open_unnamed_file() -> int:
    raise OSError(errno.ENOTSUP, "Windows does not support unnamed files")


def path_of_file_url(url_path: str) -> str:
    return url_path[1:] if re.match(r"/[A-Za-z]:", url_path) else url_path


def has_lost_backslashes(path: str) -> bool:
    return re.search(r"^[A-Za-z]:(?![/\\])|[\t\n\r\f]", path) is not None


# -- standard streams ---------------------------------------------------------------------------

_FILE_PIPE_LOCAL_INFORMATION: Final = 24
_PIPE_STATE_FIELD: Final = 8
_PIPE_CLOSING_STATE: Final = 4


def write_to_stream(fd: int, data: memoryview) -> int:
    """Write UTF-8 text to a file, pipe or console, and return the number of bytes written.

    `os.write` is not used, because it would translate line breaks, and a console would interpret
    the bytes in its own code page.
    """
    with open(fd, "wb", buffering=0, closefd=False) as stream:
        return stream.write(data)


def prepare_standard_streams() -> None:
    """Make stdout and stderr write UTF-8 with LF line endings. By default, Python on Windows writes
    to pipes in the ANSI code page with CRLF.
    """
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace", newline="\n")


def is_broken_stdout(error: OSError) -> bool:
    """Return whether `error` means that the reader of stdout has closed the pipe. On Windows,
    writing to a closed pipe can also fail with EINVAL.
    """
    return isinstance(error, BrokenPipeError) or (error.errno == errno.EINVAL and is_pipe_closed(1))


def is_pipe_closed(fd: int) -> bool:
    """Return whether `fd` is a pipe whose other end was closed. Only Windows has this function."""
    status, fields = (ctypes.c_size_t * 2)(), (DWORD * 10)()
    with suppress(OSError):  # The descriptor is not open.
        handle = HANDLE(msvcrt.get_osfhandle(fd))
        _NTDLL.NtQueryInformationFile(
            handle, status, fields, ctypes.sizeof(fields), _FILE_PIPE_LOCAL_INFORMATION
        )
    return bool(fields[_PIPE_STATE_FIELD] == _PIPE_CLOSING_STATE)


# -- limits and memory --------------------------------------------------------------------------

DESCRIPTOR_LIMIT_ADVICE: Final = "The limit on open files cannot be raised on Windows."
_DESCRIPTORS_MAX: Final = 8192
"""The C library's limit on open files. It does not count sockets, but the same budget also bounds
the time that `select` takes.
"""


def descriptor_limits() -> tuple[int, int]:
    return _DESCRIPTORS_MAX, _DESCRIPTORS_MAX


def raise_descriptor_limit() -> None:
    """Do nothing, because the limit on open files cannot be raised on Windows."""


def confine_process(memory_max_bytes: int) -> None:
    """Do nothing. The Linux version limits memory and core dumps with `setrlimit`, which Windows
    lacks.
    """


def physical_memory_bytes() -> int | None:
    # MEMORYSTATUSEX starts with its own size, and its second 64-bit word is `ullTotalPhys`.
    status = (ctypes.c_uint64 * 8)(64)
    return int(status[1]) if _KERNEL32.GlobalMemoryStatusEx(status) else None


def memory_footprint_bytes() -> int | None:
    # PROCESS_MEMORY_COUNTERS_EX has two 32-bit fields and nine sizes, the last `PrivateUsage`.
    counters = (ctypes.c_size_t * (8 // ctypes.sizeof(ctypes.c_size_t) + 9))()
    process = HANDLE(_winapi.GetCurrentProcess())
    is_known = _KERNEL32.K32GetProcessMemoryInfo(process, counters, ctypes.sizeof(counters))
    return int(counters[-1]) if is_known else None


def map_memory(size: int) -> mmap.mmap:
    return mmap.mmap(-1, size)


def release_pages(mapping: mmap.mmap) -> None:
    """Do nothing. Windows releases the pages with the last view of the mapping."""


# -- processes ----------------------------------------------------------------------------------

INTERRUPT_SIGNALS: Final = (signal.SIGINT, signal.SIGBREAK)
HANGUP: Final[signal.Signals] = signal.SIGTERM
"""Windows has no SIGHUP. SIGTERM is free for this role, because no other process can send it."""
QUIT_SIGNALS: Final[tuple[signal.Signals, ...]] = ()
RUNS_BATCH_FILES: Final[bool] = True
SHIELDED_CHILD: Final[dict[str, Any]] = {
    # A process group only shields from Ctrl-C. A hidden console also shields from Ctrl-Break.
    "creationflags": subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.CREATE_NO_WINDOW
}
_QUERY_LIMITED_INFORMATION: Final = 0x1000
_PARENT_ID_FIELD: Final = 5


def allow_background_output() -> None:
    """Do nothing, because Windows never suspends a background process for writing to the
    terminal.
    """


def keep_exit_statuses() -> None:
    """Do nothing, because Windows has no SIGCHLD."""


def is_in_foreground() -> bool:
    return False


def is_detached() -> bool:
    return False


def parent_exit_check() -> Callable[[], bool]:
    """Return a function that reports whether the parent of this process has exited.

    Launchers, such as a virtual environment's `python.exe` or `minikafka.exe`, are skipped, and the
    process that started them counts as the parent. A launcher only waits for the interpreter, so it
    never exits first.
    """
    launchers = [sys.executable] if sys.prefix != sys.base_prefix else []
    launchers += [sys.argv[0], f"{sys.argv[0]}.exe"]
    parent = _open_parent(_winapi.GetCurrentProcess())
    while parent is not None and _runs_any(parent, launchers):
        launcher, parent = parent, _open_parent(parent)
        _winapi.CloseHandle(launcher)
    if parent is None:
        return lambda: False
    return lambda: _winapi.WaitForSingleObject(parent, 0) == _winapi.WAIT_OBJECT_0


def _open_parent(process: int) -> int | None:
    """Return a handle of a process's parent, or None if the parent is gone or inaccessible."""
    fields = (ctypes.c_size_t * 6)()  # This is a PROCESS_BASIC_INFORMATION structure.
    _NTDLL.NtQueryInformationProcess(HANDLE(process), 0, fields, ctypes.sizeof(fields), None)
    access = _winapi.SYNCHRONIZE | _QUERY_LIMITED_INFORMATION
    try:
        return _winapi.OpenProcess(access, False, fields[_PARENT_ID_FIELD])
    except OSError:
        return None


def _runs_any(process: int, programs: Sequence[str]) -> bool:
    image, size = ctypes.create_unicode_buffer(MAX_PATH), DWORD(MAX_PATH)
    _KERNEL32.QueryFullProcessImageNameW(HANDLE(process), 0, image, ctypes.byref(size))
    for program in programs:
        with suppress(OSError):  # One of the files does not exist.
            if os.path.samefile(image.value, program):
                return True
    return False


def around_fork(before: Callable[[], object], after: Callable[[], object]) -> None:
    """Do nothing, because Windows cannot fork."""


def after_fork(callback: Callable[[], object]) -> None:
    """Do nothing, because Windows cannot fork."""


# -- sockets ------------------------------------------------------------------------------------

MSG_MORE: Final[int] = 0


def unacknowledged_bytes(sock: socket.socket) -> int:
    """Return 0, because Python cannot query a socket's send buffer on Windows."""
    return 0
