"""Tests that running out of file descriptors fails an operation without damaging the log."""

import errno
import os
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from unit.log.making import NOW_MS, append, batch, headers, marker, open_log, record_at, stored

from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.partition_log import PartitionLog


class DescriptorShortage:
    """Makes `os.open` and `os.listdir` fail after `calls_left` calls, until `ends` is called."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, calls_left: int) -> None:
        self.calls_left = calls_left
        self.has_struck = False
        for name in ("open", "listdir"):
            monkeypatch.setattr(os, name, self._failing(getattr(os, name)))

    def _failing(self, call: Callable[..., Any]) -> Callable[..., Any]:
        def failing(*arguments: Any, **options: Any) -> Any:
            if self.calls_left == 0:
                self.has_struck = True
                raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
            self.calls_left -= 1
            return call(*arguments, **options)

        return failing

    def ends(self) -> None:
        self.calls_left = -1


def opened(directory: Path, *, clean: bool) -> PartitionLog:
    return open_log(directory, clean=clean, disk=LocalDisk(durable=False), segment_ms=1000)


def abort(log: PartitionLog, producer_id: int, timestamp: int) -> None:
    append(log, batch(producer=(producer_id, 0, 0), transactional=True, timestamp=timestamp))
    append(log, marker(producer_id, 0, committed=False, timestamp=timestamp))


def operations(log: PartitionLog) -> list[Callable[[], object]]:
    """Return log operations that must each either succeed completely or have no effect."""
    later = NOW_MS + 5000
    return [
        lambda: record_at(log, NOW_MS),
        lambda: append(log, batch(producer=(2, 0, 0), transactional=True), 1),
        lambda: append(log, marker(2, 0, committed=False), 1),
        lambda: append(log, batch(timestamp=later), 1),
        lambda: append(log, batch(timestamp=later + 5000), 2),
        lambda: log.reader.aborted_transactions(0, 99),
        lambda: record_at(log, None),
    ]


def outcome(directory: Path, monkeypatch: pytest.MonkeyPatch, calls: int) -> tuple[bool, object]:
    log = opened(directory, clean=False)
    abort(log, 1, NOW_MS)
    log.close()
    log = opened(directory, clean=True)
    with monkeypatch.context() as patch:
        lack, results = DescriptorShortage(patch, calls), []
        for step in operations(log):
            try:
                results.append(step())
            except OSError:
                lack.ends()
                results.append(step())
    log.close()
    log = opened(directory, clean=True)
    found = results, headers(stored(log)), log.reader.aborted_transactions(0, 99)
    log.close()
    return lack.has_struck, found


def test_retry_after_a_descriptor_shortage_gives_the_same_result(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, expected = outcome(tmp_path / "whole", monkeypatch, -1)
    for calls in count():
        has_struck, found = outcome(tmp_path / str(calls), monkeypatch, calls)
        assert found == expected, calls
        if not has_struck:
            break
    assert calls > 10


@pytest.mark.parametrize("calls", range(6))
def test_first_append_after_a_restart_is_atomic(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, calls: int
) -> None:
    """After a restart, no index is loaded yet, and an abort marker needs all three."""
    log = opened(tmp_path, clean=False)
    abort(log, 1, NOW_MS)
    append(log, batch(producer=(2, 0, 0), transactional=True))
    log.close()
    log = opened(tmp_path, clean=True)
    lack = DescriptorShortage(monkeypatch, calls)
    try:
        append(log, marker(2, 0, committed=False))
    except OSError:
        lack.ends()
        append(log, marker(2, 0, committed=False))
    lack.ends()
    active = log.segments.active
    assert (len(headers(stored(log))), active.size) == (4, active.open_file().size)
    assert [entry.producer_id for entry in active.transaction_index.entries()] == [1, 2]
    log.close()


def test_disk_evicts_its_own_file_if_the_lender_has_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This is the situation of the metadata disk on a node that is only a controller."""
    disk = LocalDisk(lender=LocalDisk())
    file = disk.open(f"{tmp_path}/log")
    lack, real_close = DescriptorShortage(monkeypatch, 0), os.close
    monkeypatch.setattr(os, "close", lambda fd: (real_close(fd), lack.ends()))
    disk.replace_atomically_now(f"{tmp_path}/quorum-state", b"voted")
    assert lack.has_struck
    assert (tmp_path / "quorum-state").read_bytes() == b"voted"
    file.close()


async def test_a_flush_waits_for_a_descriptor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = LocalDisk(open_files_max=1)
    log = open_log(tmp_path / "t-0", disk=disk)
    append(log, batch())
    disk.open(f"{tmp_path}/other").close()  # This evicts the log's descriptor.
    real_open, refusals = os.open, iter(range(3))

    def open_later(*arguments: Any) -> int:
        if next(refusals, None) is not None:
            raise OSError(errno.ENFILE, os.strerror(errno.ENFILE))
        return real_open(*arguments)

    monkeypatch.setattr(os, "open", open_later)
    assert await log.flush() == log.log_end_offset
    log.close()
    disk.close()


def test_regions_beyond_the_descriptor_limit_never_return_wrong_data(tmp_path: Path) -> None:
    disk, regions = LocalDisk(open_files_max=2), []
    files = [disk.open(f"{tmp_path}/{number}") for number in range(9)]
    for number, file in enumerate(files):
        file.append((b"%d" % number,))
        regions.append(file.region(0, 1))
    files[0].close()
    files[1].close()
    disk.replace(f"{tmp_path}/0", b"x")
    disk.rename(f"{tmp_path}/1", f"{tmp_path}/1.deleted")
    disk.replace(f"{tmp_path}/1", b"y")
    assert not regions[0].intact
    assert b"".join(region.read(0, 1) for region in regions[1:]) == b"12345678"
    for file, region in zip(files, regions, strict=True):
        region.release()
        file.close()
