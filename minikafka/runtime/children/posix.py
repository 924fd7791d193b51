"""Manages the test kit's child processes on Linux and macOS, using `fork`.

The module `windows` provides the same interface for Windows.
"""

import errno
import gc
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from importlib import import_module

from minikafka.runtime.interpreter import python_command
from minikafka.runtime.system import SHIELDED_CHILD
from minikafka.runtime.tracebacks import traceback_text

assert sys.platform != "win32", "this module is not for Windows"

import fcntl

# -- the helper process -------------------------------------------------------------------------


def start_helper(
    arguments: Sequence[str], environment: Mapping[str, str], control: socket.socket
) -> subprocess.Popen[bytes]:
    """Start the test kit's helper process, a Python interpreter with the given `arguments`.

    The helper obtains the socket `control` by calling `helper_socket`. It runs in its own session,
    so that it survives a signal to the caller's process group and can clean up afterwards.
    """
    return subprocess.Popen(
        python_command(*arguments),
        stdin=control.fileno(),
        stdout=subprocess.DEVNULL,
        env=environment,
        **SHIELDED_CHILD,
    )


def helper_socket() -> socket.socket:
    """Return the socket that `start_helper` has passed to this process."""
    control = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    return control


def is_orphaned(parent: int) -> bool:
    """Return whether this process's parent, which had the pid `parent`, has exited.

    Waiting for the parent's socket to close is not enough, because a process that the parent has
    forked may keep the socket open.
    """
    return os.getppid() != parent


# -- passing a socket to the helper -------------------------------------------------------------


def share_socket(sock: socket.socket, pid: int) -> tuple[bytes, Sequence[int]]:
    """Prepare to pass a socket to the process `pid`. Return a token and file descriptors, which the
    caller must send to that process as the arguments for `adopt_socket`.
    """
    return b"", [sock.fileno()]


def send_descriptors(channel: socket.socket, data: bytes, descriptors: Sequence[int]) -> int:
    """Send file descriptors over a Unix socket together with the first byte of `data`, and return
    the number of bytes sent.
    """
    return socket.send_fds(channel, [data[:1]], descriptors)


def receive_with_descriptors(channel: socket.socket, size: int) -> tuple[bytes, Sequence[int]]:
    return socket.recv_fds(channel, size, 1)[:2]


def adopt_socket(token: bytes, descriptors: list[int]) -> socket.socket:
    """Return the socket that another process has passed to this one with `share_socket`. Its file
    descriptor is removed from the list `descriptors`.
    """
    return socket.socket(fileno=descriptors.pop())


# -- the helper's children ----------------------------------------------------------------------


class Children:
    """Forks, pauses and kills child processes. The calling process must have no other threads and
    no event loop.

    The constructor imports the module `preloaded`, so that the children need not import it. Each
    child closes its inherited copy of the socket `private`.
    """

    def __init__(self, preloaded: str, private: socket.socket) -> None:
        import_module(preloaded)
        gc.freeze()
        self._private = private
        self._pids: set[int] = set()

    def start(
        self, module: str, function: str, control: socket.socket, arguments: Sequence[object]
    ) -> int:
        """Start a child process that calls `module.function(control, *arguments)`, and return its
        pid.

        The arguments must be of built-in types. The process exits when the function returns.
        """
        pid = os.fork()
        if pid == 0:
            try:
                self._private.close()
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
                getattr(import_module(module), function)(control, *arguments)
            except BaseException as error:
                sys.stderr.write(f"{traceback_text(error)}\n")
                raise
            finally:
                os._exit(0)  # Skip the cleanup handlers, which belong to the helper.
        self._pids.add(pid)
        return pid

    def pause(self, pid: int) -> None:
        """Suspend a child, and wait until it has stopped."""
        os.kill(pid, signal.SIGSTOP)
        if not os.WIFSTOPPED(os.waitpid(pid, os.WUNTRACED)[1]):
            self._pids.remove(pid)

    def resume(self, pid: int) -> None:
        if pid in self._pids:
            os.kill(pid, signal.SIGCONT)

    def kill(self, pid: int) -> None:
        """Kill a child process, and wait until it has exited. The caller must close the child's
        control socket beforehand.
        """
        if pid in self._pids:
            self._pids.remove(pid)
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)

    def kill_all(self) -> None:
        for pid in list(self._pids):
            self.kill(pid)


# -- files that the processes share -------------------------------------------------------------


def claim_directory(path: str) -> int:
    """Lock a directory until the returned descriptor is closed or this process exits.

    Raises OSError if the directory is locked, or if it belongs to another user.
    """
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if os.fstat(fd).st_uid != os.getuid():
            raise PermissionError(errno.EPERM, "the directory belongs to another user", path)
    except OSError:
        os.close(fd)
        raise
    return fd


def atomic_appends(directory: str) -> AbstractContextManager[None]:
    """Return a context manager that makes appends to the files in `directory` atomic across
    processes.

    On POSIX systems it does nothing, because `O_APPEND` already guarantees that.
    """
    return nullcontext()
