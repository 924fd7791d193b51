"""Helpers for testing responses with file regions on every event loop and send path."""

import contextlib
import random
from collections.abc import AsyncIterator, Callable, Sequence

import pytest
from unit.network.rig import LOOPS, serving

from minikafka.runtime.disk.local_disk import LocalFile
from minikafka.runtime.system import sendfile
from minikafka.server.network.exchange import Exchange
from minikafka.server.network.region_sender import Part
from minikafka.server.network.server import Server

MIB = 1 << 20
SIZE = 24 * MIB
DATA = random.Random(20261101).randbytes(MIB) * (SIZE // MIB)

every_way = pytest.mark.parametrize(
    ("loop_name", "send_path"),
    [(loop_name, path) for loop_name in LOOPS for path in ("write", "sendfile", "auto")],
)


@contextlib.asynccontextmanager
async def answering(
    make_parts: Callable[[bytes], Sequence[Part]], send_path: str, **limits: object
) -> AsyncIterator[tuple[Server, int]]:
    """Run a server that immediately answers each request with the result of `make_parts`."""

    def serve(exchange: Exchange, frame: memoryview) -> None:
        exchange.answer(make_parts(bytes(frame)))

    async with serving(serve, send_path=send_path, **limits) as served:
        yield served


class OddFile:
    """A file that cannot be used with sendfile, because `descriptor` is None or unsuitable."""

    def __init__(self, file: LocalFile, descriptor: int | None) -> None:
        self.file = file
        self.descriptor = descriptor
        self.released = 0

    def pread(self, size: int, position: int) -> bytes:
        return self.file.pread(size, position)

    def is_cached(self, position: int, size: int) -> bool:
        return True

    def fileno(self) -> int | None:
        return self.descriptor

    def send(self, socket_fd: int, position: int, size: int) -> int:
        return sendfile(socket_fd, self.fileno(), position, size)

    def is_intact(self, mark: int, end: int) -> bool:
        return True

    def unpin(self) -> None:
        self.released += 1
