"""Tests what counts as a slow disk call, a stalled disk and a blocked event loop."""

import asyncio
import os
import select
import socket
import sys
from contextlib import closing, nullcontext, suppress
from threading import Event

import pytest
from harness.waiting import eventually
from unit.network.rig import OTHER, on_both_loops, run
from unit.security.tls import listeners

from minikafka.runtime.disconnecting import listen_again, stop_listening
from minikafka.runtime.disk.calls import DiskCall
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.progress import PROBE_FILE, DeviceCounters, DiskProgress
from minikafka.runtime.stalls import Delay, Sample, StallDetector
from minikafka.runtime.system import HAS_SENDFILE
from minikafka.runtime.watchdog import ThreadWatchdog, running_time_s

FLUSH = DiskCall("flush", "/data2/t-0/0.log")
needs_fifos = pytest.mark.skipif(sys.platform == "win32", reason="a FIFO plays the stalled disk")


@pytest.fixture
def detector():
    return StallDetector(["/data", "/data2"], timeout_s=5, loop_timeout_s=9)


def observe(detector, for_s, **seen):
    samples = [Sample(0, 0.25, **seen)] * int(for_s * 4)
    return [delay for sample in samples for delay in detector.observe(sample)]


def test_directory_is_stalled_from_the_timeout_until_its_disk_makes_progress(detector):
    observe(detector, 5, calls=[FLUSH])
    assert (detector.suspects, detector.stalled) == (["/data2"], [])
    observe(detector, 1, calls=[FLUSH], working=["/data"])
    assert detector.stalled == ["/data2"]
    observe(detector, 0.25, calls=[FLUSH], working=["/data2"])
    assert detector.stalled == []


def test_long_flush_on_a_working_disk_is_slow_but_no_stall(detector):
    for _ in range(12):
        observe(detector, 4.75, calls=[FLUSH])
        assert detector.stalled == []
        observe(detector, 0.25, calls=[FLUSH], working=["/data2"])
    assert observe(detector, 1) == [Delay("/data2", f"flush of {FLUSH.path}", 59.875)]
    assert [each.count for each in detector.slow_calls.values()] == [0, 1]


def test_many_short_calls_are_not_slow(detector):
    for _ in range(100):
        assert observe(detector, 0.5, calls=[DiskCall("flush", FLUSH.path)]) == []
        assert detector.suspects == []


def test_suspended_process_blames_neither_the_disk_nor_the_loop(detector):
    detector.observe(Sample(0, 1, [FLUSH]))
    detector.observe(Sample(3600, running_time_s(3600, cpu_s=0.001), [FLUSH], "somewhere"))
    assert (detector.stalled, observe(detector, 1)) == ([], [])


def test_computation_that_starves_the_watchdog_is_a_blocked_loop(detector):
    detector.observe(Sample(20, running_time_s(20, cpu_s=20), [], "sorting"))
    assert (detector.stalled, detector.is_loop_waiting_for_disk) == ([], False)
    assert observe(detector, 1) == [Delay(None, "sorting", 20)]


def test_computation_that_starves_the_probe_is_no_stall(detector):
    observe(detector, 1, calls=[FLUSH], working=["/data2"])
    detector.observe(Sample(7, running_time_s(6, cpu_s=6), [FLUSH], "sorting"))
    assert detector.stalled == []


def test_loop_that_is_blocked_outside_a_disk_call_reveals_the_stalled_disk(detector):
    observe(detector, 6, loop_location="logging", working=["/data2"])
    assert (detector.stalled, detector.is_loop_waiting_for_disk) == (["/data"], True)


def test_call_that_blocks_the_loop_for_a_session_is_a_stall_even_on_a_working_disk(detector):
    seen = {"loop_location": "flush", "loop_call": FLUSH, "working": ["/data", "/data2"]}
    observe(detector, 8, **seen)
    assert detector.stalled == []
    observe(detector, 1, **seen)
    assert detector.stalled == ["/data2"]


@pytest.mark.parametrize(
    ("writes", "busy_s", "expected"), [(3, 1, True), (0, 1, False), (3, 0.1, False)]
)
def test_device_makes_progress_if_it_completes_writes_of_a_backlog(writes, busy_s, expected):
    counters = DeviceCounters(1, writes, busy_s)
    assert counters.shows_progress_since(DeviceCounters(0, 0, 0)) is expected


@needs_fifos
async def test_disk_makes_no_progress_while_the_probe_hangs(tmp_path):
    os.mkfifo(tmp_path / PROBE_FILE)
    progress = DiskProgress(str(tmp_path))
    assert [progress.check(), progress.check()] == [True, False]
    os.close(os.open(tmp_path / PROBE_FILE, os.O_RDONLY))
    await eventually(lambda: not any(tmp_path.iterdir()))
    await eventually(progress.check)


@needs_fifos
async def test_watchdog_sees_the_calls_of_worker_threads_and_of_the_blocked_loop(tmp_path):
    def unblock(sample):
        if sample.loop_location and not seen:
            seen.append(sample)
            os.close(os.open(path, os.O_WRONLY))
        return ()

    os.mkfifo(path := f"{tmp_path}/fifo")
    seen, disk = [], LocalDisk()
    flushing = asyncio.ensure_future(disk.sync_paths([path]))
    await eventually(disk.calls.pending)
    watchdog = ThreadWatchdog(disk)
    watchdog.start(unblock)
    disk.read_bytes(path)
    watchdog.close()
    await asyncio.gather(flushing, return_exceptions=True)  # A FIFO cannot be flushed.
    disk.close()
    calls = [(each.operation, each.path) for each in (*seen[0].calls, seen[0].loop_call)]
    assert calls == [("flush", path), ("read_bytes", path)]
    assert "LocalDisk.read_bytes (minikafka.runtime.disk.local_disk:" in seen[0].loop_location


@pytest.mark.skipif(not HAS_SENDFILE, reason="this system has no sendfile")
async def test_watchdog_names_the_file_of_a_blocked_sendfile(tmp_path):
    def unblock(sample):
        if sample.loop_location:
            seen.append(sample.loop_call)
            receiver.close()
        return ()

    disk = LocalDisk()
    seen, watchdog, (sender, receiver) = [], ThreadWatchdog(disk), socket.socketpair()
    with sender, closing(disk.open(f"{tmp_path}/f")) as file, closing(watchdog):
        file.append([bytes(4 << 20)])
        watchdog.start(unblock)
        with suppress(OSError):  # The receiver closes without reading.
            file.send(sender.fileno(), 0, file.size)
    assert (seen[0].operation, seen[0].path) == ("sendfile", file.path)


async def test_loop_that_is_busy_with_short_reads_is_not_waiting_for_the_disk(
    tmp_path, monkeypatch
):
    def collect(sample):
        if sample.loop_call:
            seen.append(sample._replace(elapsed_s=10, working=[str(tmp_path)]))
            sampled.set()
        return ()

    def pread(*_):  # Each call lasts for exactly one sample.
        sampled.wait()
        sampled.clear()

    monkeypatch.setattr("minikafka.runtime.disk.local_file.pread", pread)
    seen, sampled, disk = [], Event(), LocalDisk()
    with closing(disk.open(f"{tmp_path}/f")) as file, closing(ThreadWatchdog(disk)) as watchdog:
        watchdog.start(collect)
        file.pread(1, 0)
        file.pread(1, 0)
    detector = StallDetector([str(tmp_path)], timeout_s=5, loop_timeout_s=9)
    for sample in (seen[0], seen[-1]):
        detector.observe(sample)
    assert (detector.stalled, detector.is_loop_waiting_for_disk) == ([], False)


def test_every_system_call_of_the_loop_is_published(tmp_path):
    def note(frame, event, function):
        if event == "c_call" and function.__module__ == os.name and function is not os.fspath:
            published.append((function.__name__, disk.calls.on_loop))

    published, disk, folder = [], LocalDisk(durable=False), f"{tmp_path}/d"
    sys.setprofile(note)
    try:
        disk.mkdir(folder)
        with closing(disk.open(path := f"{folder}/f")) as file:
            file.append([b"abc"])
            file.close_descriptor()
            file.pread(1, 0)
            file.pread_cached(1, 0)
            file.truncate(1)
        disk.replace(path, disk.read_bytes(path))
        disk.replace_atomically_now(path, b"")
        for query in (disk.exists, disk.stat, disk.listdir, disk.scan, disk.free_space):
            query(folder)
        disk.rename(path, f"{path}2")
        disk.unlink(f"{path}2")
        with pytest.raises(FileNotFoundError):
            disk.rmdir(path)
    finally:
        sys.setprofile(None)
    assert len(published) > 20
    assert [name for name, call in published if not (call and call[1].startswith(folder))] == []
    assert disk.calls.on_loop is None


async def test_watchdog_survives_an_error(monkeypatch, caplog):
    def current_frames(real=sys._current_frames):
        calls.append(None)
        if len(calls) == 1:
            raise MemoryError
        return real()

    calls = []
    monkeypatch.setattr(sys, "_current_frames", current_frames)
    monkeypatch.setattr("minikafka.runtime.watchdog._IDLE_INTERVAL_S", 0.01)
    with closing(ThreadWatchdog()) as watchdog:
        watchdog.start(lambda sample: ())
        await eventually(lambda: len(calls) > 1 and "missed a sample" in caplog.text)


def test_probe_that_ends_while_its_directory_is_scanned_causes_no_error(tmp_path, monkeypatch):
    def scandir(path, real=os.scandir):
        entries = list(real(path))
        (tmp_path / PROBE_FILE).unlink()
        return nullcontext(entries)

    (tmp_path / PROBE_FILE).touch()
    (tmp_path / "t-0").mkdir()
    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", scandir)
        assert [each.name for each in LocalDisk().scan(str(tmp_path))] == ["t-0"]


async def test_blocked_log_output_holds_few_threads_and_never_the_watchdog():
    watchdog, unblocked, written = ThreadWatchdog(), Event(), []
    for _ in range(100):
        watchdog.report(lambda: written.append(unblocked.wait()))
    unblocked.set()
    await eventually(lambda: len(written) == 8)


@pytest.mark.parametrize("platform", sorted({sys.platform, "darwin"}))
def test_port_turns_clients_away_and_then_listens_on_the_same_number(platform, monkeypatch):
    def is_turned_away():
        try:
            with socket.create_connection(address, 10) as client:
                select.select([listening], [], [], 10)
                stop_listening(listening)
                return client.recv(1) == b""
        except ConnectionError:
            return True

    with socket.create_server(("127.0.0.1", 0)) as listening, monkeypatch.context() as patch:
        patch.setattr(sys, "platform", platform)
        listening.setblocking(False)
        address = listening.getsockname()
        for _ in range(2):
            assert [is_turned_away(), is_turned_away()] == [True, True]
            stop_listening(listening)
            listen_again(listening, 5)
            with socket.create_connection(address, 10):
                select.select([listening], [], [], 10)
                with listening.accept()[0] as accepted:
                    assert select.select([accepted], [], [], 0)[0] == [], "it is shut down too"


@on_both_loops
def test_another_thread_can_send_tls_clients_away(loop_name):
    async def main():
        async with listeners.listening(listeners.BROKER.inline()) as listener:
            for _ in range(2):
                async with listener.client() as client:
                    assert await client.ask(OTHER) == b"User:ANONYMOUS"
                    await asyncio.to_thread(listener.server.suspend)
                    assert await client.loop.sock_recv(client.sock, 1) == b""
                    await eventually(lambda: not listener.server.connections)
                listener.server.resume()

    run(loop_name, main())
