"""File regions reach the client byte for byte, on every send path and event loop."""

import asyncio
import errno
import gc
import os
import tracemalloc
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest
from harness.system_calls import refusing
from harness.waiting import eventually
from unit.network.regions import DATA, MIB, SIZE, OddFile, answering, every_way
from unit.network.rig import (
    LOOPS,
    OTHER,
    PRODUCE,
    client,
    descriptors,
    framed,
    run,
    serving,
    turns,
)

from minikafka.runtime.disk import FileRegion
from minikafka.runtime.disk.local_disk import LocalDisk, LocalFile
from minikafka.server.network import response_sender
from minikafka.server.network.exchange import Exchange
from minikafka.server.network.region_sender import Part


def content(parts: Sequence[Part]) -> bytes:
    """Return the bytes that a client should receive for these parts."""
    return b"".join(
        DATA[part.position : part.position + part.size]
        if isinstance(part, FileRegion)
        else bytes(part)
        for part in parts
    )


async def check(
    loop_name: str, send_path: str, shapes: Sequence[Callable[[], Sequence[Part]]]
) -> None:
    """Request all response shapes in one burst, three times, and check the bytes and
    their order.
    """
    expected = []
    for shape in shapes:
        parts = shape()
        expected.append(content(parts))
        for part in parts:
            if isinstance(part, FileRegion):
                part.release()
    async with (
        answering(lambda frame: shapes[frame[-1]](), send_path) as (_, port),
        client(port) as peer,
    ):
        for _ in range(3):
            await peer.send(b"".join(framed(OTHER + bytes([n])) for n in range(len(shapes))))
            for number, body in enumerate(expected):
                assert await peer.answer() == body, f"shape {number}"


@every_way
def test_data_that_is_evicted_during_a_slow_response_is_prefetched(
    loop_name: str, send_path: str, file: LocalFile, monkeypatch: pytest.MonkeyPatch
) -> None:
    ends = []

    class EvictedFile(OddFile):
        def is_cached(self, position: int, size: int) -> bool:
            return False

        def prefetch(self, position: int, size: int) -> asyncio.Future[None]:
            ends.append(position + size)
            return file.prefetch(position, size)

    monkeypatch.setattr(response_sender, "_STAYS_CACHED_S", 0)
    evicted = EvictedFile(file, file.fileno())
    run(loop_name, check(loop_name, send_path, [lambda: [FileRegion(evicted, 0, 5 * MIB, 0)]]))
    assert max(ends) == 5 * MIB


@every_way
def test_mixed_answers_byte_for_byte(loop_name: str, send_path: str, file: LocalFile) -> None:
    region = file.region
    shapes: list[Callable[[], Sequence[Part]]] = [
        lambda: [b"only bytes"],
        lambda: [b"header", region(0, 100)],
        lambda: [region(5, MIB)],
        lambda: [b"h", region(3 * MIB + 1, 2 * MIB + 77), b"trailer"],
        lambda: [b"a", b"b", region(1, 1), b"", b"c", region(2, 70_000), b"d" * 50_000],
        lambda: [b"no bytes:", region(100, 0), b"."],
        lambda: [region(0, 0)],
        lambda: [b"many"] + [region(n * 1000, n) for n in range(300)],
        lambda: [p for n in range(50) for p in (b"head%d" % n, region(n * MIB // 4, 40_000))],
        lambda: [b"large bytes", bytearray(3 * MIB), region(9, 9), memoryview(b"view")],
        lambda: [b"all", region(0, SIZE)],
        lambda: [b"the end"],
    ]
    run(loop_name, check(loop_name, send_path, shapes))


@every_way
def test_a_slow_reader_gets_every_byte(loop_name: str, send_path: str, file: LocalFile) -> None:
    async def main() -> None:
        def parts(frame: bytes) -> Sequence[Part]:
            return [b"head", file.region(7, 5 * MIB), b"middle", file.region(MIB, 1_234_567)]

        expected = content(slow := parts(b""))
        for part in slow:
            if isinstance(part, FileRegion):
                part.release()
        async with (
            answering(parts, send_path) as (_, port),
            client(port, buffers=32768) as peer,
        ):
            await peer.send(framed(OTHER) * 2)
            for _ in range(2):
                assert await peer.receive(4) == len(expected).to_bytes(4, "big")
                got = bytearray()
                while len(got) < len(expected):
                    if len(got) % 3 == 0:
                        await turns(1)
                    got += await peer.receive(min(99_991, len(expected) - len(got)))
                assert got == expected

    run(loop_name, main())


@pytest.mark.parametrize("loop_name", list(LOOPS))
@pytest.mark.parametrize("send_buffer_bytes", [-1, 65536])
def test_responses_that_need_one_or_several_sendfile_calls(
    loop_name: str, send_buffer_bytes: int, file: LocalFile
) -> None:
    heads = [b"head", b"h" * 900_000, b"another"]

    def parts(frame: bytes) -> Sequence[Part]:
        return [heads[frame[-1] % 3], file.region(frame[-1], 300_000), b"tail"]

    async def main() -> None:
        async with (
            answering(parts, "auto", send_buffer_bytes=send_buffer_bytes) as (_, port),
            client(port) as peer,
        ):
            for count in (1, 1, 1, 30, 1):
                await peer.send(b"".join(framed(OTHER + bytes([n])) for n in range(count)))
                for n in range(count):
                    assert await peer.answer() == heads[n % 3] + DATA[n : n + 300_000] + b"tail"
        assert not file.is_pinned

    run(loop_name, main())


@every_way
def test_many_concurrent_connections(loop_name: str, send_path: str, file: LocalFile) -> None:
    async def main() -> None:
        def parts(frame: bytes) -> Sequence[Part]:
            number = frame[-1]
            return [b"%d:" % number, file.region(number * 1000, 700_000 + number)]

        async with answering(parts, send_path) as (_, port):

            async def one(number: int) -> None:
                async with client(port) as peer:
                    for _ in range(5):
                        body = await peer.ask(OTHER + bytes([number]))
                        start = number * 1000
                        assert body == b"%d:" % number + DATA[start : start + 700_000 + number]

            async with asyncio.TaskGroup() as group:
                for number in range(20):
                    group.create_task(one(number))

    run(loop_name, main())


@every_way
def test_responses_completed_out_of_order_are_sent_in_order(
    loop_name: str, send_path: str, file: LocalFile
) -> None:
    async def main() -> None:
        waiting: list[Exchange] = []

        def serve(exchange: Exchange, frame: memoryview) -> None:
            exchange.let_produce_pass()
            waiting.append(exchange)

        async with serving(serve, send_path=send_path) as (_, port), client(port) as peer:
            await peer.send(framed(PRODUCE) * 4)
            await eventually(lambda: len(waiting) == 4)
            waiting[3].answer([b"3", file.region(3, 3 * MIB)])
            waiting[1].answer([b"1", file.region(1, 1 * MIB)])
            waiting[2].answer([b"two"])
            assert file.is_pinned
            waiting[0].answer([b"0", file.region(0, 4 * MIB)])
            assert await peer.answer() == b"0" + DATA[: 4 * MIB]
            assert await peer.answer() == b"1" + DATA[1 : 1 + MIB]
            assert await peer.answer() == b"two"
            assert await peer.answer() == b"3" + DATA[3 : 3 + 3 * MIB]

    run(loop_name, main())


@every_way
def test_unlinked_and_closed_file_is_still_sent(
    loop_name: str, send_path: str, disk: LocalDisk, tmp_path: Path
) -> None:
    async def main() -> None:
        path = tmp_path / "doomed.log"
        doomed = disk.open(str(path))
        doomed.append([DATA])

        async with (
            answering(lambda _: [b"head", doomed.region(0, SIZE)], send_path) as (_, port),
            client(port, buffers=65536) as peer,
        ):
            await peer.send(framed(OTHER))
            await eventually(lambda: doomed.is_pinned)
            disk.unlink(str(path))
            doomed.close()
            assert await peer.answer() == b"head" + DATA
            await eventually(lambda: not doomed.is_pinned)

    run(loop_name, main())


@every_way
def test_a_reset_in_the_middle_releases_everything(
    loop_name: str, send_path: str, file: LocalFile
) -> None:
    async def main() -> None:
        def parts(frame: bytes) -> Sequence[Part]:
            return [b"head", file.region(0, SIZE), b"middle", file.region(0, SIZE)]

        async with answering(parts, send_path) as (server, port):
            gc.collect()  # Otherwise garbage of earlier tests could close descriptors meanwhile.
            before = descriptors()
            for turn in range(10):
                async with client(port, buffers=65536) as peer:
                    await peer.send(framed(OTHER) * 3)
                    await peer.receive(100_000 * turn + 4)
                    assert file.is_pinned
                    if turn % 2:
                        peer.reset()
                await eventually(lambda: not server.connections)
                assert not file.is_pinned
            await eventually(lambda: descriptors() == before)

    run(loop_name, main())


@every_way
def test_closing_in_the_middle_releases_everything(
    loop_name: str, send_path: str, file: LocalFile
) -> None:
    async def main() -> None:
        async with (
            answering(lambda _: [file.region(0, SIZE)], send_path) as (server, port),
            client(port, buffers=65536) as peer,
        ):
            await peer.send(framed(OTHER))
            await eventually(lambda: file.is_pinned)
            (connection,) = server.connections
            connection.close("the test says so")
            await eventually(lambda: not server.connections)
            assert not file.is_pinned
            assert len(await peer.read_to_the_end()) < SIZE

    run(loop_name, main())


@every_way
@pytest.mark.parametrize("when", ["before", "during"])
def test_truncating_a_pinned_file_closes_the_connection(
    loop_name: str,
    send_path: str,
    when: str,
    disk: LocalDisk,
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def main() -> None:
        file = disk.open(str(tmp_path / "cut.log"))
        file.append([DATA])

        def parts(frame: bytes) -> Sequence[Part]:
            region = file.region(0, SIZE)
            if when == "before":
                file.truncate(SIZE - 1)
            return [b"head", region, b"tail"]

        async with (
            answering(parts, send_path) as (server, port),
            client(port, buffers=65536) as peer,
        ):
            await peer.send(framed(OTHER))
            if when == "during":
                await eventually(lambda: file.is_pinned)
                file.truncate(SIZE // 2)
            got = await peer.read_to_the_end()
            assert len(got) < SIZE
            whole = (SIZE + 8).to_bytes(4, "big") + b"head" + DATA
            assert whole.startswith(got)
            await eventually(lambda: not server.connections)
            assert not file.is_pinned
            file.close()

    with caplog.at_level("INFO", "minikafka.network"):
        run(loop_name, main())
    lines = [r.getMessage() for r in caplog.records if r.name.startswith("minikafka.network")]
    assert len(lines) == 1
    assert "truncated while its data was being sent" in lines[0]


@every_way
def test_a_region_beyond_the_file_closes_the_connection(
    loop_name: str, send_path: str, file: LocalFile
) -> None:
    async def main() -> None:
        async with (
            answering(lambda _: [file.region(SIZE - 10, 20)], send_path) as (server, port),
            client(port) as peer,
        ):
            await peer.send(framed(OTHER))
            assert len(await peer.read_to_the_end()) <= 14
            await eventually(lambda: not server.connections)

    run(loop_name, main())


@every_way
def test_consumer_that_does_not_read_uses_little_memory(
    loop_name: str, send_path: str, file: LocalFile
) -> None:
    async def main() -> None:
        def parts(frame: bytes) -> Sequence[Part]:
            return [b"head", *(file.region(0, SIZE) for _ in range(10))]

        async with (
            answering(parts, send_path) as (server, port),
            client(port, buffers=65536) as peer,
        ):
            tracemalloc.start()
            await peer.send(framed(OTHER) * 10)
            await eventually(lambda: file.is_pinned)
            await turns(50)
            _, peak = tracemalloc.get_traced_memory()
            tracemalloc.stop()
            assert peak <= 2 * MIB
            (connection,) = server.connections
            assert not connection.busy, "the sweep will find it idle"

    run(loop_name, main())


@pytest.mark.parametrize("loop_name", list(LOOPS))
@pytest.mark.parametrize("send_path", ["auto", "sendfile"])
def test_where_sendfile_does_not_apply_files_are_read(
    loop_name: str, send_path: str, file: LocalFile, caplog: pytest.LogCaptureFixture
) -> None:
    readable, writable = os.pipe()  # sendfile cannot read from a pipe.
    odd = [OddFile(file, None), OddFile(file, readable)]

    async def main() -> None:
        def parts(frame: bytes) -> Sequence[Part]:
            region = file.region(1, 300_000)
            return [b"head", region, FileRegion(odd[frame[-1]], 10, 2 * MIB, 0), b"tail"]

        expected = b"head" + DATA[1:300_001] + DATA[10 : 10 + 2 * MIB] + b"tail"
        async with answering(parts, send_path) as (_, port):
            for number in range(2):
                async with client(port) as peer:
                    for _ in range(2):
                        assert await peer.ask(OTHER + bytes([number])) == expected

    run(loop_name, main())
    assert [file.released for file in odd] == [2, 2]
    warnings = [r.getMessage() for r in caplog.records if r.levelname == "WARNING"]
    assert len(warnings) == 1, "once for the connection that found out"
    assert "sendfile failed" in warnings[0]
    os.close(readable)
    os.close(writable)


@pytest.mark.parametrize("code", [errno.EPERM, errno.EIO, errno.ENOMEM], ids=errno.errorcode.get)
def test_any_failure_of_sendfile_falls_back_to_reading(
    file: LocalFile, monkeypatch: pytest.MonkeyPatch, code: int
) -> None:
    monkeypatch.setattr(os, "sendfile", refusing(code))
    run("asyncio", check("asyncio", "sendfile", [lambda: [b"head", file.region(1, 300_000)]]))


@pytest.mark.parametrize("loop_name", list(LOOPS))
def test_auto_chooses_by_size(
    loop_name: str, file: LocalFile, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent: list[int] = []
    sendfile = os.sendfile

    def counting(out_fd: int, in_fd: int, offset: int, count: int) -> int:
        sent.append(count)
        return sendfile(out_fd, in_fd, offset, count)

    monkeypatch.setattr(os, "sendfile", counting)

    async def main() -> None:
        async with (
            answering(lambda frame: [file.region(0, (65_536, 300_000)[frame[-1]])], "auto") as (
                _,
                port,
            ),
            client(port) as peer,
        ):
            assert await peer.ask(b"\0") == DATA[:65_536]
            assert not sent
            assert await peer.ask(b"\1") == DATA[:300_000]
            assert sent

    run(loop_name, main())


@pytest.mark.parametrize("loop_name", list(LOOPS))
def test_an_exception_in_a_later_turn_closes_the_connection(
    loop_name: str, file: LocalFile, caplog: pytest.LogCaptureFixture
) -> None:
    class FailingFile(OddFile):
        def pread(self, size: int, position: int) -> bytes:
            if position > SIZE // 2:
                raise MemoryError
            return super().pread(size, position)

    failing = FailingFile(file, None)

    async def main() -> None:
        async with (
            answering(lambda _: [FileRegion(failing, 0, SIZE, 0)], "write") as (_, port),
            client(port) as peer,
        ):
            await peer.send(framed(OTHER))
            assert len(await peer.read_to_the_end()) < SIZE

    run(loop_name, main())
    assert failing.released == 1
    assert caplog.text.count("sending a response failed") == 1
