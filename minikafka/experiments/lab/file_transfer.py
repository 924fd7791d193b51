"""Sends a file to another process over a socket, to compare I/O methods without a broker."""

import mmap
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random
from tempfile import TemporaryFile
from typing import Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.runtime.interpreter import python_command
from minikafka.runtime.system import HAS_SENDFILE, sendfile

if sys.platform != "win32":
    import resource

CAN_EVICT: Final = sys.platform == "linux"
_NOT_ON_WINDOWS: Final = "this experiment measures sendfile, which Windows does not have"
_HEADER: Final = bytes(64)
_BLOCK_BYTES: Final = 512
_RECEIVER: Final = "import os\nbuffer = bytearray(1 << 20)\nwhile os.readv(0, [buffer]): pass"


def _read_and_write(connection: socket.socket, file: int, positions: range) -> None:
    if sys.platform == "win32":
        raise ExperimentError(_NOT_ON_WINDOWS)
    response = bytearray(_HEADER + bytes(positions.step))
    body = memoryview(response)[len(_HEADER) :]
    for position in positions:
        os.preadv(file, [body], position)
        connection.sendall(response)


def _map_and_write(connection: socket.socket, file: int, positions: range) -> None:
    if sys.platform == "win32":
        raise ExperimentError(_NOT_ON_WINDOWS)
    with mmap.mmap(file, 0, access=mmap.ACCESS_READ) as mapped, memoryview(mapped) as view:
        for position in positions:
            connection.sendmsg([_HEADER, view[position : position + positions.step]])


def _sendfile(connection: socket.socket, file: int, positions: range) -> None:
    for position in positions:
        connection.sendall(_HEADER)
        end = position + positions.step
        while position < end:
            position += sendfile(connection.fileno(), file, position, end - position)


METHODS: Final = {"read, write": _read_and_write, "mmap": _map_and_write, "sendfile": _sendfile}


class FileTransfer:
    """Sends a file over a blocking connection to a process that discards the data.

    The file must already have been flushed to disk.
    """

    def __init__(self, file: int, connection: socket.socket) -> None:
        self._file = file
        self._connection = connection

    def send(self, method: str, chunk_bytes: int, *, cold: bool = False) -> dict[str, float]:
        """Send the whole file, and return the throughput and the CPU time per GB.

        The result has the keys of `Usage.per_volume`, and the key "from_disk" for the percentage of
        the file that was read from disk. If `cold` is true, the file is first evicted from the page
        cache.
        """
        size_bytes = os.fstat(self._file).st_size
        if sys.platform == "linux" and cold:
            os.posix_fadvise(self._file, 0, 0, os.POSIX_FADV_DONTNEED)
        read_before, watch = _bytes_read_from_disk(), Stopwatch()
        METHODS[method](self._connection, self._file, range(0, size_bytes, chunk_bytes))
        figures = watch.read().per_volume(size_bytes)
        return {**figures, "from_disk": 100 * (_bytes_read_from_disk() - read_before) / size_bytes}


@contextmanager
def file_transfer(size_mib: int) -> Iterator[FileTransfer]:
    """Create a temporary file and a receiver process, and yield a warmed-up `FileTransfer`."""
    if not HAS_SENDFILE:
        raise ExperimentError(_NOT_ON_WINDOWS)
    with TemporaryFile() as file, socket.create_server(("127.0.0.1", 0)) as listener:
        file.writelines([Random(0).randbytes(1 << 20)] * size_mib)
        file.flush()
        os.fsync(file.fileno())
        with socket.create_connection(listener.getsockname()) as far_end:
            receiver = subprocess.Popen(
                python_command("-c", _RECEIVER), stdin=far_end.fileno(), process_group=0
            )
        # The receiver exits when the connection is closed.
        with receiver, listener.accept()[0] as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            transfer = FileTransfer(file.fileno(), connection)
            transfer.send("sendfile", 1 << 20)
            yield transfer


def _bytes_read_from_disk() -> int:
    blocks = 0
    if sys.platform != "win32":  # The experiment does not start on Windows.
        blocks = resource.getrusage(resource.RUSAGE_SELF).ru_inblock
    return blocks * _BLOCK_BYTES
