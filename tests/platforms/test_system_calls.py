"""Tests the platform layer on the operating system that runs the tests."""

import asyncio
import os
import signal
import socket
import sys
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

import pytest
from harness.hosts.ipv6 import needs_ipv6

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.event_loop import run_in_new_loop
from minikafka.runtime.memory_files import as_path, secret_as_path
from minikafka.runtime.pipes import PipeWatch
from minikafka.runtime.ports import is_port_taken, listening_socket
from minikafka.runtime.system import change_name, raise_descriptor_limit
from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.node.configuration import load
from minikafka.server.node.configuration_files import write_properties
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.presets import ALONE
from minikafka.server.settings.properties import parse_properties

EVERY_BYTE = bytes(range(256)) + b"\r\n\x1a"
on_windows = pytest.mark.skipif(sys.platform != "win32", reason="only Windows has this rule")


async def test_files_hold_exactly_the_bytes_that_were_written(tmp_path: Path) -> None:
    disk = LocalDisk()
    file = disk.open(f"{tmp_path}/log")
    file.append([EVERY_BYTE])
    assert file.pread(3, 9) == b"\t\n\x0b"
    file.append([b"\n", EVERY_BYTE])
    await file.fsync()
    await disk.replace_atomically(f"{tmp_path}/small", EVERY_BYTE)
    await disk.sync_paths([file.path, f"{tmp_path}/missing"] * 40)
    assert [each.size for each in disk.scan(str(tmp_path))] == [file.size, len(EVERY_BYTE)]
    file.close()
    disk.open(file.path).close()  # In text mode, this would remove the final Ctrl-Z.
    assert (tmp_path / "log").read_bytes() == EVERY_BYTE + b"\n" + EVERY_BYTE
    assert (tmp_path / "small").read_bytes() == disk.read_bytes(f"{tmp_path}/small") == EVERY_BYTE
    disk.close()


@on_windows
async def test_disk_passes_long_paths_in_the_extended_form(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Impose the limit on path lengths, which some installations of Windows lack."""

    def limited(call: Callable[..., object], *arguments: object, **options: object) -> object:
        for path in arguments:
            assert not isinstance(path, str) or len(path) < 248 or path.startswith("\\\\?\\")
        return call(*arguments, **options)

    calls = ("open", "stat", "listdir", "scandir", "mkdir", "rmdir", "replace", "unlink")
    for module, names in ((os, calls), (os.path, ("exists", "isdir"))):
        for name in names:
            monkeypatch.setattr(module, name, partial(limited, getattr(module, name)))
    disk = LocalDisk()
    for length in (230 - len(str(tmp_path)), 251):
        created, renamed = f"{tmp_path}/{'t' * length}", f"{tmp_path}/{'d' * 255}"
        disk.mkdir(created)
        file = disk.open(f"{created}/{0:020}.log")
        await disk.replace_atomically(f"{created}/leader-epoch-checkpoint", b"0")
        await disk.sync_paths([file.path])
        assert disk.exists(file.path)
        assert disk.read_bytes(file.path) == b""
        assert disk.stat(file.path).name == disk.scan(created)[0].name
        file.close()
        disk.rename(created, renamed)
        disk.unlink(f"{renamed}/{disk.listdir(renamed)[0]}")
        await disk.remove([renamed])
        assert disk.listdir(str(tmp_path)) == []
    disk.close()


def test_lock_excludes_other_locks_but_not_readers(tmp_path: Path) -> None:
    disk, path = LocalDisk(), tmp_path / ".lock"
    lock = disk.lock(str(path))
    with pytest.raises(BlockingIOError):
        disk.lock(str(path))
    assert path.read_bytes() == b""
    lock.release()
    disk.lock(str(path)).release()


@on_windows
def test_deletion_is_retried_while_another_program_reads_the_file(tmp_path: Path) -> None:
    path = tmp_path / "scanned"
    with path.open("wb") as scanner:
        with pytest.raises(PermissionError):
            change_name(os.unlink, str(path))

        def unlink_then_close(name: str) -> None:
            with closing(scanner):
                Path(name).unlink()

        change_name(unlink_then_close, str(path))
    assert not path.exists()


@on_windows
@pytest.mark.parametrize("written", [r"C:\kafka\data", r"C:\temp", r"C:/kafka\new"])
def test_path_with_single_backslashes_is_refused(written: str) -> None:
    with pytest.raises(SettingError, match="double each backslash"):
        load(parse_properties(f"log.dirs={written}"), defaults=ALONE).settings()


def test_settings_can_name_files_by_their_absolute_paths(tmp_path: Path) -> None:
    (tmp_path / "secret").write_bytes(b"rack=a\r\n")
    given = {
        "config.providers": "file",
        "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
        "broker.rack": f"${{file:{tmp_path / 'secret'}:rack}}",
    }
    values = load(given, environ={"KAFKA_SSL_KEY_CREDENTIALS": str(tmp_path / "secret")}).values
    assert (values["broker.rack"], values["ssl.key.password"]) == ("a", "rack=a")


def test_written_properties_have_plain_line_feeds(tmp_path: Path) -> None:
    write_properties(str(tmp_path / "file"), {"log.dirs": r"C:\kafka"})
    assert (tmp_path / "file").read_bytes().endswith(b".\nlog.dirs=C:\\\\kafka\n")


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0"])
def test_bound_port_is_taken(host: str) -> None:
    with socket.socket() as bound:
        bound.bind((host, 0))
        assert is_port_taken("127.0.0.1", bound.getsockname()[1])


def test_content_is_readable_through_its_path() -> None:
    for provide in (as_path, secret_as_path):
        with provide(EVERY_BYTE) as path:
            assert Path(path).read_bytes() == EVERY_BYTE


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has files in memory")
def test_content_needs_no_temporary_directory(monkeypatch, tmp_path) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "missing"))
    with as_path(EVERY_BYTE) as path:
        assert Path(path).read_bytes() == EVERY_BYTE


@pytest.mark.parametrize("closed_end", [0, 1])
async def test_closing_one_end_of_a_pipe_is_noticed_at_the_other(closed_end: int) -> None:
    ends, closed = os.pipe(), asyncio.Event()
    PipeWatch(ends[1 - closed_end], closed.set)
    for _ in range(3):
        await yield_to_loop()
    assert not closed.is_set()
    os.close(ends[closed_end])
    await closed.wait()
    os.close(ends[1 - closed_end])


def test_signal_wakes_a_waiting_loop() -> None:
    async def wait() -> None:
        received = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, received.set)
        threading.Timer(0.01, signal.raise_signal, [signal.SIGTERM]).start()
        await received.wait()

    run_in_new_loop(wait())
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL


def test_loop_watches_more_than_512_sockets() -> None:
    async def receive(pairs: list[tuple[socket.socket, socket.socket]]) -> None:
        loop, readable, everything = asyncio.get_running_loop(), set(), asyncio.Event()

        def on_readable(end: socket.socket) -> None:
            loop.remove_reader(end)
            readable.add(end)
            if len(readable) == 2 * len(pairs):
                everything.set()

        for pair in pairs:
            for end in pair:
                loop.add_reader(end, on_readable, end)
                end.send(b"x")
        await everything.wait()

    raise_descriptor_limit()
    with ExitStack() as held:
        pairs = [socket.socketpair() for _ in range(300)]
        for near, far in pairs:
            held.enter_context(near)
            held.enter_context(far)
        run_in_new_loop(receive(pairs))


@needs_ipv6
@pytest.mark.parametrize("host", ["0.0.0.0", "::"])
def test_http_port_on_all_interfaces_accepts_both_families(host):
    with listening_socket(host, 0) as listener:
        for ip in ("127.0.0.1", "::1"):
            with (
                socket.create_connection((ip, listener.getsockname()[1])),
                listener.accept()[0] as peer,
            ):
                assert peer.getpeername()[0].endswith(ip)
