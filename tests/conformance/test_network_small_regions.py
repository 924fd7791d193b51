"""Small responses with file regions arrive unchanged on every send path."""

import asyncio
import gc
from collections.abc import Sequence
from pathlib import Path

import pytest
from harness.waiting import eventually
from unit.network.regions import DATA, MIB, answering, every_way
from unit.network.rig import OTHER, client, descriptors, framed, run, turns

from minikafka.runtime.disk.local_disk import LocalDisk, LocalFile
from minikafka.server.network.region_sender import Part

SMALL = 49_767  # three batches of 16 KiB


def small_parts(file: LocalFile, number: int) -> Sequence[Part]:
    """Return the parts of a fetch-like response whose size and position depend on `number`."""
    region = file.region(number * 12_345, SMALL + number)
    head = b"head %d" % number
    return (head, region, b"tail") if number % 3 else (head, region)


def small_content(number: int) -> bytes:
    start = number * 12_345
    tail = b"tail" if number % 3 else b""
    return b"head %d" % number + DATA[start : start + SMALL + number] + tail


@every_way
def test_small_answers_to_a_slow_reader(loop_name: str, send_path: str, file: LocalFile) -> None:
    """With many responses in flight, some are sent whole, some in part, and some must wait."""

    async def main() -> None:
        async with (
            answering(lambda frame: small_parts(file, frame[-1]), send_path) as (_, port),
            client(port, buffers=32768) as peer,
        ):
            asking = asyncio.create_task(
                peer.send(b"".join(framed(OTHER + bytes([n])) for n in range(200)))
            )
            for number in range(200):
                if number % 7 == 0:
                    await turns(2)
                assert await peer.answer() == small_content(number), number
            await asking
        assert not file.is_pinned

    run(loop_name, main())


@every_way
def test_reset_between_small_responses_does_not_affect_other_clients(
    loop_name: str, send_path: str, file: LocalFile
) -> None:
    async def main() -> None:
        async with (
            answering(lambda frame: small_parts(file, frame[-1]), send_path) as (server, port),
            client(port) as other,
        ):
            assert await other.ask(OTHER + b"\1") == small_content(1)
            gc.collect()  # Otherwise garbage of earlier tests could close descriptors meanwhile.
            before = descriptors()
            for turn in range(10):
                async with client(port, buffers=32768) as peer:
                    await peer.send(framed(OTHER + b"\2") * 20)
                    await peer.receive(30_000 * turn + 4)
                    assert await other.ask(OTHER + bytes([turn])) == small_content(turn)
                    peer.reset()
                assert await other.ask(OTHER + bytes([turn])) == small_content(turn)
                await eventually(lambda: len(server.connections) == 1)
                assert not file.is_pinned
            await eventually(lambda: descriptors() == before)

    run(loop_name, main())


@every_way
@pytest.mark.parametrize("how", ["truncated", "too short"])
def test_a_small_region_that_is_lost_closes_the_connection(
    loop_name: str, send_path: str, how: str, disk: LocalDisk, tmp_path: Path
) -> None:
    async def main() -> None:
        file = disk.open(str(tmp_path / "cut.log"))
        file.append([DATA[:MIB]])

        def parts(frame: bytes) -> Sequence[Part]:
            if frame[-1]:
                return [b"head", file.region(1000, SMALL), b"tail"]
            region = file.region(file.size - SMALL, SMALL + (how == "too short"))
            if how == "truncated":
                file.truncate(file.size - 1)
            return [b"head", region, b"tail"]

        async with (
            answering(parts, send_path) as (server, port),
            client(port) as peer,
            client(port) as other,
        ):
            whole = b"head" + DATA[1000 : 1000 + SMALL] + b"tail"
            assert await other.ask(OTHER + b"\1") == whole
            await peer.send(framed(OTHER + b"\0"))
            assert len(await peer.read_to_the_end()) < SMALL + 12
            assert await other.ask(OTHER + b"\1") == whole, "nothing of the lost answer is left"
            await eventually(lambda: len(server.connections) == 1)
            assert not file.is_pinned
            file.close()

    run(loop_name, main())
