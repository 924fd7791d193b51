"""Manages the test kit's child processes on Windows, which has no `fork`.

The module `posix` has the same interface and documents it. A new process reads its arguments from
standard input, together with the data that it needs to recreate its control socket.
"""

import ctypes
import marshal
import os
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Any, Final

from minikafka.runtime.interpreter import python_command
from minikafka.runtime.system import OPEN_FLAGS, SHIELDED_CHILD, lock_file
from minikafka.runtime.tracebacks import traceback_text

assert sys.platform == "win32", "this module is only for Windows"

import _winapi
from ctypes.wintypes import DWORD, HANDLE, LARGE_INTEGER

_KERNEL32: Final = ctypes.WinDLL("kernel32", use_last_error=True)
_KERNEL32.CreateJobObjectW.restype = _KERNEL32.CreateMutexW.restype = HANDLE
_NTDLL: Final = ctypes.WinDLL("ntdll")

# -- the helper process -------------------------------------------------------------------------


def start_helper(
    arguments: Sequence[str], environment: Mapping[str, str], control: socket.socket
) -> subprocess.Popen[bytes]:
    return _start_python(arguments, environment, control, (), SHIELDED_CHILD)


def _start_python(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    control: socket.socket,
    payload: Any,
    options: Mapping[str, Any],
) -> subprocess.Popen[bytes]:
    # A virtual environment's `python.exe` only starts the interpreter, so it has the wrong pid for
    # sharing a socket and for pausing. Bypass it in the way that `multiprocessing` does.
    interpreter = getattr(sys, "_base_executable", sys.executable)
    if interpreter != sys.executable:
        environment = {**environment, "__PYVENV_LAUNCHER__": sys.executable}
    process = subprocess.Popen(
        python_command(*arguments, interpreter=interpreter),
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        env=environment,
        **options,
    )
    assert process.stdin is not None
    # If the process has already exited, the other end of `control` finds the socket closed.
    with suppress(OSError), process.stdin:
        process.stdin.write(marshal.dumps((control.share(process.pid), payload)))
    return process


def _read_start() -> tuple[socket.socket, Any]:
    token, payload = marshal.loads(sys.stdin.buffer.read())
    return socket.fromshare(token), payload


def helper_socket() -> socket.socket:
    return _read_start()[0]


def is_orphaned(parent: int) -> bool:
    """Always return False. On Windows, a process notices its parent's exit when their socket
    closes, because no forked process can keep that socket open.
    """
    return False


# -- passing a socket to the helper -------------------------------------------------------------


def share_socket(sock: socket.socket, pid: int) -> tuple[bytes, Sequence[int]]:
    return sock.share(pid), ()


def send_descriptors(channel: socket.socket, data: bytes, descriptors: Sequence[int]) -> int:
    raise OSError("Windows cannot send descriptors over a socket")


def receive_with_descriptors(channel: socket.socket, size: int) -> tuple[bytes, Sequence[int]]:
    return channel.recv(size), ()


def adopt_socket(token: bytes, descriptors: list[int]) -> socket.socket:
    return socket.fromshare(token)


# -- the helper's children ----------------------------------------------------------------------

_CHILD_PROGRAM: Final = f"""\
import gc, sys; gc.disable(); sys.path[:] = sys.argv[1:]
from {__name__} import run_child; run_child()"""
_EXIT_WAIT_S: Final = 2
_SUSPEND_RESUME: Final = 0x800
_EXTENDED_LIMIT_INFORMATION: Final = 9
_KILL_ON_JOB_CLOSE: Final = 0x2000


class _JobLimits(ctypes.Structure):
    """A JOBOBJECT_EXTENDED_LIMIT_INFORMATION structure, of which only `flags` is used."""

    _fields_ = (
        ("times", LARGE_INTEGER * 2),
        ("flags", DWORD),
        ("working_set_to_affinity", ctypes.c_size_t * 4),
        ("classes", DWORD * 2),
        ("io_counters", LARGE_INTEGER * 6),
        ("memory", ctypes.c_size_t * 4),
    )


class Children:
    def __init__(self, preloaded: str, private: socket.socket) -> None:
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self._paused: set[int] = set()
        # Children inherit the job, so Windows kills them if this process is killed. That matters
        # for a paused child, which cannot notice that its socket has closed. Without the job,
        # everything else still works, so errors are ignored.
        job = HANDLE(_KERNEL32.CreateJobObjectW(None, None))
        limits = _JobLimits(flags=_KILL_ON_JOB_CLOSE)
        _KERNEL32.SetInformationJobObject(
            job, _EXTENDED_LIMIT_INFORMATION, ctypes.byref(limits), ctypes.sizeof(limits)
        )
        _KERNEL32.AssignProcessToJobObject(job, HANDLE(_winapi.GetCurrentProcess()))

    def start(
        self, module: str, function: str, control: socket.socket, arguments: Sequence[object]
    ) -> int:
        words = ["-S", "-c", _CHILD_PROGRAM, *sys.path]
        process = _start_python(words, os.environ, control, (module, function, arguments), {})
        self._processes[process.pid] = process
        return process.pid

    def pause(self, pid: int) -> None:
        self._paused.add(pid)
        self._apply(_NTDLL.NtSuspendProcess, pid)

    def resume(self, pid: int) -> None:
        self._paused.discard(pid)
        self._apply(_NTDLL.NtResumeProcess, pid)

    def _apply(self, function: Any, pid: int) -> None:
        if pid in self._processes and self._processes[pid].poll() is None:
            process = _winapi.OpenProcess(_SUSPEND_RESUME, False, pid)
            function(HANDLE(process))  # It fails only if the process has exited meanwhile.
            _winapi.CloseHandle(process)

    def kill(self, pid: int) -> None:
        """Give a child process a moment to exit by itself, and then kill it.

        The caller has closed the child's control socket, which makes the child exit. That is
        preferable to killing it, because Wine leaks the ports of a process that is killed just as
        `select` returns.
        """
        if process := self._processes.pop(pid, None):
            with suppress(subprocess.TimeoutExpired):
                process.wait(0 if pid in self._paused else _EXIT_WAIT_S)
            self._paused.discard(pid)
            process.kill()
            process.wait()

    def kill_all(self) -> None:
        for pid in list(self._processes):
            self.kill(pid)


def run_child() -> None:
    """Run a new child process: call the function that was passed to `Children.start`, and then
    exit.

    This entry point exists only on Windows.
    """
    try:
        control, (module, function, arguments) = _read_start()
        getattr(import_module(module), function)(control, *arguments)
    except BaseException as error:
        sys.stderr.write(f"{traceback_text(error)}\n")
        raise
    finally:
        os._exit(0)  # Like a forked child, do not wait for threads.


# -- files that the processes share -------------------------------------------------------------


def claim_directory(path: str) -> int:
    """Lock a directory by locking a file inside it, and return the file's descriptor.

    The directory's owner is not checked, because each Windows user has a private temporary
    directory.
    """
    fd = os.open(f"{path}/lock", os.O_RDWR | os.O_CREAT | OPEN_FLAGS)
    try:
        lock_file(fd)
    except OSError:
        os.close(fd)
        raise
    return fd


@contextmanager
def atomic_appends(directory: str) -> Iterator[None]:
    """Hold a system-wide mutex that makes appends to the files in `directory` atomic across
    processes.

    `O_APPEND` is not enough, because the Windows C library implements it as a seek followed by a
    write. Windows releases the mutex if its holder is killed, but not if its holder is paused. Hold
    the mutex while you pause another process, so that the paused process cannot be the holder.
    """
    mutex = _KERNEL32.CreateMutexW(None, False, f"minikafka-{os.path.basename(directory)}")
    if mutex is None:
        raise ctypes.WinError(ctypes.get_last_error())
    try:
        _winapi.WaitForSingleObject(mutex, _winapi.INFINITE)
        yield
    finally:
        _KERNEL32.ReleaseMutex(HANDLE(mutex))
        _winapi.CloseHandle(mutex)
