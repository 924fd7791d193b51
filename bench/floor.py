"""The floor: a minimal server that shows the lowest possible cost of a scenario on this machine.

For a Produce request, the server receives the frame, computes its CRC-32C, appends it to a file and
responds. For a Fetch request, it sends part of a file with sendfile. The server is a Python loop
around those system calls, with no event loop, parsing, index or state. It is measured with the same
client as the brokers.
"""

import os
import select
import socket
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import cycle
from multiprocessing import get_context
from pathlib import Path
from typing import NamedTuple

from crc32c import crc32c
from harness.protocol.wire import uvarint

from bench.client import connect
from bench.frames import FETCH_RECORDS_AT, Fetch, Produce

Serve = Callable[[socket.socket, memoryview], None]
"""The type of a function that responds to the complete request frames received on a connection."""
_FRAMES_PER_READ = 8
_NO_TAGS = bytes(3)
"""The empty tagged fields that follow the records in a Fetch response."""


class Floor(NamedTuple):
    """The address and process id of a minimal server that the benchmark runs to find the lowest
    possible cost of a workload.
    """

    host: str
    port: int
    pid: int


@contextmanager
def for_produce(produce: Produce, directory: Path, *followers: Floor) -> Iterator[Floor]:
    """Run a minimal server that appends each received Produce request to a file.

    All requests must be copies of `produce`. The server responds to a request after all `followers`
    have stored it too.
    """
    size = len(produce.frame)
    response = _empty_frame(produce.response_bytes)
    with tempfile.TemporaryFile(dir=directory, buffering=0) as log, ExitStack() as stack:
        links = [stack.enter_context(connect(each.host, each.port)) for each in followers]

        def serve(connection: socket.socket, frames: memoryview) -> None:
            for start in range(0, len(frames), size):
                frame = frames[start : start + size]
                crc32c(frame)
                log.write(frame)
            responses = response * (len(frames) // size)
            for link in links:
                os.sendfile(link.fileno(), log.fileno(), log.tell() - len(frames), len(frames))
            for link in links:
                link.recv(len(responses), socket.MSG_WAITALL)
            connection.sendall(responses)

        with _running(size, serve) as floor:
            yield floor


@contextmanager
def for_replication(produce: Produce, directory: Path) -> Iterator[list[Floor]]:
    """Run three minimal servers: a leader and two followers.

    The leader stores each Produce request and forwards it to the followers. All requests must be
    copies of `produce`.
    """
    with (
        for_produce(produce, directory) as first,
        for_produce(produce, directory) as second,
        for_produce(produce, directory, first, second) as leader,
    ):
        yield [leader, first, second]


@contextmanager
def for_fetch(fetch: Fetch, size: int, log_bytes: int, directory: Path) -> Iterator[Floor]:
    """Run a server that responds to each Fetch request with the next `size` bytes of a file."""
    head = bytes(FETCH_RECORDS_AT) + uvarint(size + 1)
    head = (len(head) + size + len(_NO_TAGS)).to_bytes(4) + head
    positions = cycle(range(0, log_bytes - size, size))
    with tempfile.TemporaryFile(dir=directory, buffering=0) as log:
        # Write in small pieces, so that the page cache is filled as a broker would fill it.
        for _ in range(0, log_bytes, 1 << 14):
            log.write(bytes(1 << 14))

        def serve(connection: socket.socket, frames: memoryview) -> None:
            for _ in range(len(frames) // len(fetch.frame)):
                connection.sendall(head, socket.MSG_MORE)
                sent = os.sendfile(connection.fileno(), log.fileno(), next(positions), size)
                assert sent == size, "sendfile on a blocking socket must send all bytes"
                connection.sendall(_NO_TAGS)

        with _running(len(fetch.frame), serve) as floor:
            yield floor


@contextmanager
def for_request(request_bytes: int, response_bytes: int) -> Iterator[Floor]:
    """Run a server that returns `response_bytes` of data for each request of `request_bytes`."""
    response = _empty_frame(response_bytes)

    def serve(connection: socket.socket, frames: memoryview) -> None:
        connection.sendall(response * (len(frames) // request_bytes))

    with _running(request_bytes, serve) as floor:
        yield floor


def _empty_frame(size: int) -> bytes:
    return (size - 4).to_bytes(4).ljust(size, b"\0")


@contextmanager
def _running(frame_bytes: int, serve: Serve) -> Iterator[Floor]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        process = get_context("fork").Process(target=_loop, args=(listener, frame_bytes, serve))
        process.start()
        try:
            assert process.pid is not None
            yield Floor("127.0.0.1", listener.getsockname()[1], process.pid)
        finally:
            process.kill()
            process.join()


def _loop(listener: socket.socket, frame_bytes: int, serve: Serve) -> None:
    buffer = memoryview(bytearray(frame_bytes * (_FRAMES_PER_READ if frame_bytes < 1 << 16 else 1)))
    connections: dict[int, socket.socket] = {}
    poll = select.epoll()
    poll.register(listener, select.EPOLLIN)
    while True:
        for descriptor, _ in poll.poll():
            connection = connections.get(descriptor)
            if connection is None:
                connection, _ = listener.accept()
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                connections[connection.fileno()] = connection
                poll.register(connection, select.EPOLLIN)
            elif filled := connection.recv_into(buffer):
                if missing := -filled % frame_bytes:
                    filled += connection.recv_into(buffer[filled:], missing, socket.MSG_WAITALL)
                serve(connection, buffer[:filled])
            else:
                connections.pop(descriptor).close()
