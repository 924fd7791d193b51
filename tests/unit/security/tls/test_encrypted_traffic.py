"""Tests that TLS traffic arrives complete, in order and encrypted, with bounded memory use."""

import asyncio
import contextlib
import logging
import ssl
from pathlib import Path
from random import Random

import pytest
from harness.waiting import eventually
from unit.network.regions import DATA, MIB, every_way
from unit.network.rig import OTHER, framed, on_both_loops, run, turns
from unit.security.tls.listeners import BROKER, listening

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.network.exchange import Exchange


def echo_later(exchange: Exchange, frame: memoryview) -> None:
    """Echo the request later, so that the server keeps pausing and resuming its reads."""
    asyncio.get_running_loop().call_soon(exchange.answer, [bytes(frame)])


@on_both_loops
@pytest.mark.parametrize("seed", range(3))
def test_requests_of_any_size_in_pieces_of_any_size(loop_name: str, seed: int) -> None:
    random = Random(seed)
    sizes = [random.choice((0, 1, 100, 16_378, 16_384, 70_000, 600_000)) for _ in range(40)]
    bodies = [OTHER + random.randbytes(size) for size in sizes]

    async def send(client) -> None:
        records = memoryview(client.encrypt(b"".join(map(framed, bodies))))
        while records:
            size = random.choice((1, 5, 3000, 16_406, 200_000))
            await client.raw.send(records[:size])
            records = records[size:]
            if size < 10:
                await turns(1)

    async def main() -> None:
        async with listening(BROKER.inline(), echo_later) as listener, listener.client() as client:
            sending = asyncio.ensure_future(send(client))
            assert [await client.answer() for _ in bodies] == bodies
            await sending

    run(loop_name, main())


@every_way
def test_files_are_encrypted_whatever_the_send_path(tmp_path: Path, loop_name, send_path) -> None:
    disk, size = LocalDisk(), 3 * MIB
    file = disk.open(str(tmp_path / "data.log"))
    file.append([DATA[:size]])

    def serve(exchange: Exchange, _: memoryview) -> None:
        exchange.answer((b"head", file.region(0, size), b"tail"))

    async def main() -> None:
        values = BROKER.inline() | {"minikafka.send.path": send_path}
        async with listening(values, serve) as listener, listener.client() as client:
            assert await client.ask(OTHER) == b"head" + DATA[:size] + b"tail"

    try:
        run(loop_name, main())
        assert not file.is_pinned
    finally:
        file.close()
        disk.close()


@on_both_loops
def test_client_that_does_not_read_responses_is_paused(loop_name: str) -> None:
    served = []

    def serve(exchange: Exchange, frame: memoryview) -> None:
        served.append(bytes(frame))
        exchange.answer([DATA[:MIB]])

    async def main() -> None:
        async with (
            listening(BROKER.inline(), serve) as listener,
            listener.client(buffers=1 << 16) as client,
        ):
            await client.send(framed(OTHER) * 30)
            await eventually(lambda: bool(served))
            await turns()
            assert len(served) < 15
            for _ in range(30):
                assert await client.answer() == DATA[:MIB]

    run(loop_name, main())


@on_both_loops
@pytest.mark.parametrize("says_goodbye", [True, False])
def test_requests_sent_before_closing_are_served(loop_name: str, says_goodbye: bool) -> None:
    """A producer with acks=0 closes its connection right after sending its requests."""
    served = []

    def serve(exchange: Exchange, frame: memoryview) -> None:
        served.append(len(frame))
        asyncio.get_running_loop().call_soon(exchange.answer, [])

    async def main() -> None:
        async with listening(BROKER.inline(), serve) as listener, listener.client() as client:
            records = client.encrypt(framed(OTHER + bytes(9000)) * 20)
            if says_goodbye:
                with contextlib.suppress(ssl.SSLWantReadError):
                    client.tls.unwrap()
            await client.raw.send(records + client.outgoing.read())
            if not says_goodbye:
                client.sock.shutdown(1)
            await eventually(lambda: not listener.server.connections)
            assert served == [9002] * 20

    run(loop_name, main())


@on_both_loops
def test_modified_tls_record_closes_the_connection(loop_name: str, caplog) -> None:
    caplog.set_level(logging.INFO)

    async def main() -> None:
        async with listening(BROKER.inline()) as listener, listener.client() as client:
            record = bytearray(client.encrypt(framed(OTHER)))
            record[-1] ^= 1
            await client.raw.send(record)
            with pytest.raises(ssl.SSLError, match="BAD_RECORD_MAC"):
                await client.answer()

    run(loop_name, main())
    (line,) = caplog.messages
    assert "TLS error: " in line


@on_both_loops
def test_stopping_server_responds_and_sends_close_notify(loop_name: str) -> None:
    waiting: list[Exchange] = []

    async def main() -> None:
        async with (
            listening(BROKER.inline(), lambda exchange, _: waiting.append(exchange)) as listener,
            listener.client() as client,
        ):
            await client.send(framed(OTHER))
            await eventually(lambda: bool(waiting))
            asyncio.get_running_loop().call_soon(waiting[0].answer, [b"last"])
            await listener.server.drain(30)
            assert await client.answer() == b"last"
            with pytest.raises(EOFError):
                await client.receive(1)

    run(loop_name, main())
