"""Child processes on Linux and macOS, where they are forked. `windows` defines the same names."""

import errno
import gc
import os
import signal
import socket
import subprocess
import sys
import traceback
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from importlib import import_module

from minikafka.runtime.system import SHIELDED_CHILD

assert sys.platform != "win32", "this module is not for Windows"

import fcntl

# -- the helper process -------------------------------------------------------------------------


def start_helper(
    arguments: Sequence[str], environment: Mapping[str, str], control: socket.socket
) -> subprocess.Popen[bytes]:
    """Start Python with `arguments`. The process gets `control` by calling `helper_socket`.

    It survives a signal to this process's group, so that it can clean up afterwards.
    """
    return subprocess.Popen(
        [sys.executable, *arguments],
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
    """Return whether the process `parent` has exited, although its socket may still be open.

    The socket stays open if that process has forked.
    """
    return os.getppid() != parent


# -- passing a socket to the helper -------------------------------------------------------------


def share_socket(sock: socket.socket, pid: int) -> tuple[bytes, Sequence[int]]:
    """Return the token and the descriptors that the process `pid` needs for `adopt_socket`."""
    return b"", [sock.fileno()]


def send_descriptors(channel: socket.socket, data: bytes, descriptors: Sequence[int]) -> int:
    """Send descriptors with the first part of `data`, and return the number of bytes sent."""
    return socket.send_fds(channel, [data[:1]], descriptors)


def receive_with_descriptors(channel: socket.socket, size: int) -> tuple[bytes, Sequence[int]]:
    return socket.recv_fds(channel, size, 1)[:2]


def adopt_socket(token: bytes, descriptors: list[int]) -> socket.socket:
    """Return a socket that another process has shared. This uses up a received descriptor."""
    return socket.socket(fileno=descriptors.pop())


# -- the helper's children ----------------------------------------------------------------------


class Children:
    """The running children of the helper process, which must have no threads and no event loop.

    The module `preloaded` is imported now, so that no child has to import it. The children do not
    keep the socket `private` open.
    """

    def __init__(self, preloaded: str, private: socket.socket) -> None:
        import_module(preloaded)
        gc.freeze()
        self._private = private
        self._pids: set[int] = set()

    def start(
        self, module: str, function: str, control: socket.socket, arguments: Sequence[object]
    ) -> int:
        """Call a function with `control` and `arguments` in a new process, and return its pid.

        The arguments must be built-in values. The process exits when the function returns.
        """
        pid = os.fork()
        if pid == 0:
            try:
                self._private.close()
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
                getattr(import_module(module), function)(control, *arguments)
            except BaseException:
                traceback.print_exc()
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
        """Kill a child, and wait until it has exited. Close its socket first."""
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
    """Return a context in which appends to the files in `directory` are atomic among processes.

    With `O_APPEND` they always are, so this does nothing. Windows needs a lock.
    """
    return nullcontext()
