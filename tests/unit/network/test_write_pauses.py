"""Tests the behavior of a connection when its transport resumes writing."""

import asyncio
from pathlib import Path

from harness.waiting import eventually
from unit.network.rig import framed
from unit.network.wire import Wire

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.network.exchange import Exchange
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.server import Server

MIB = 1 << 20


def test_resume_writing_defers_writes_and_closes(tmp_path: Path) -> None:
    """asyncio's transport would close twice if the connection were closed inside that callback."""
    disk = LocalDisk()
    file = disk.open(str(tmp_path / "data.log"))
    file.append([bytes(MIB)])

    async def main() -> None:
        def serve(exchange: Exchange, _: memoryview) -> None:
            wire.connection.pause_writing()
            exchange.answer((b"h", file.region(0, MIB)))

        wire = Wire(Server(NetworkLimits(), serve))
        wire.feed(framed(b"\0\1"))
        wire.connection.drain()
        wire.connection.resume_writing()
        assert not wire.outbox
        assert not wire.closing
        await eventually(lambda: wire.closing)
        assert len(wire.outbox) == 4 + 1 + MIB

    asyncio.run(main())
    assert not file.is_pinned
    file.close()
    disk.close()
