"""A system call that fails or stops early costs a log no record."""

import errno
import os
from contextlib import closing

import pytest
from harness.system_calls import failing, failing_stat
from unit.log.making import NOW_MS, append, batch, open_log, stored

from minikafka.runtime.disk import local_file
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.runtime.disk.write_errors import lost_write
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.formats.segment_files import (
    CLEANED_SUFFIX,
    INDEX_SUFFIX,
    LOG_SUFFIX,
    SWAP_SUFFIX,
    SegmentFiles,
)
from minikafka.server.log.recovery.cut_files import CutFiles

SEGMENT = f"{0:020d}.log"


@pytest.fixture
def records(tmp_path):
    """The bytes of a log in `tmp_path`, whose process has crashed."""
    log = open_log(tmp_path)
    for _ in range(8):
        append(log, batch(size=1000))
    return stored(log)


def test_recovery_continues_a_short_read(tmp_path, records, monkeypatch):
    monkeypatch.setattr(local_file, "pread", lambda fd, size, at: os.pread(fd, min(size, 999), at))
    assert stored(open_log(tmp_path)) == records


def test_recovery_cuts_nothing_at_an_unreadable_block(tmp_path, records, monkeypatch):
    def pread(fd, size, position):
        if position >= 3000:
            raise OSError(errno.EIO, "bad block")
        return os.pread(fd, min(size, 3000 - position), position)

    with monkeypatch.context() as patch:
        patch.setattr(local_file, "pread", pread)
        with pytest.raises(OSError, match=f"bad block.*{SEGMENT}"):
            open_log(tmp_path)
    assert stored(open_log(tmp_path)) == records


@pytest.mark.parametrize("operation", ["append", "fsync", "background write"])
def test_full_disk_is_cut_without_a_copy(tmp_path, records, operation, caplog, monkeypatch):
    def lose_the_copy(disk, paths):
        if paths[0].endswith(".cut"):
            raise lost_write(OSError(errno.ENOSPC, "full"), paths[0])

    def keep_bytes(*arguments):
        with failing(operation, errno.ENOSPC):
            return (yield from keep(*arguments))

    keep = CutFiles.keep_bytes
    if operation == "background write":
        monkeypatch.setattr(LocalDisk, "sync_paths_now", lose_the_copy)
    else:
        monkeypatch.setattr(CutFiles, "keep_bytes", keep_bytes)
    (tmp_path / SEGMENT).write_bytes(records + b"torn" * 100)
    assert stored(open_log(tmp_path)) == records
    assert "not kept" in caplog.text
    assert not list(tmp_path.glob("*.cut"))


def test_copy_of_a_file_that_ends_early_fails(tmp_path, records):
    disk = LocalDisk()
    with closing(disk.open(f"{tmp_path}/{SEGMENT}")) as file:
        os.truncate(file.path, 100)
        copying = CutFiles(disk, str(tmp_path), NOW_MS).keep_bytes(file, 0, file.size, 0)
        with pytest.raises(OSError, match="ends before"):
            run_to_completion(copying)
    assert not list(tmp_path.glob("*.cut"))


def test_rename_skips_no_file_that_cannot_be_examined(tmp_path):
    files = SegmentFiles(LocalDisk(), str(tmp_path), 0, CLEANED_SUFFIX)
    for kind in (LOG_SUFFIX, INDEX_SUFFIX):
        files.disk.replace(files.path(kind), b"data")
    with failing_stat(".index.cleaned", errno.EIO), pytest.raises(OSError, match="index"):
        files.rename(SWAP_SUFFIX)
    with failing_stat(".log.cleaned", errno.ENOENT):
        files.rename(SWAP_SUFFIX)
    assert [path.suffix for path in tmp_path.iterdir()] == [SWAP_SUFFIX, SWAP_SUFFIX]


def test_only_a_deletion_tolerates_a_missing_log_file(tmp_path):
    files = SegmentFiles(LocalDisk(), str(tmp_path), 0, CLEANED_SUFFIX)
    with pytest.raises(FileNotFoundError):
        files.rename(SWAP_SUFFIX)
    assert list(files.delete()) == []
