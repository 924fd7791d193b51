"""Tests how recovery saves damaged data, and how `minikafka storage repair` skips it."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from select import select
from typing import Any

import pytest
from harness.tools.advice import old_message
from unit.log.making import NOW_MS, append, batch, headers, marker, open_log, stored

from minikafka.cli.main import main
from minikafka.records.batch import read_header
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.checkpoints import (
    CLEAN_SHUTDOWN,
    META_PROPERTIES,
    RECOVERY_POINTS,
)
from minikafka.server.log.formats.placeholders import placeholder

SIZE = len(batch(3))
FIRST, SECOND = f"{0:020d}.log", f"{12:020d}.log"

Capture = pytest.CaptureFixture[str]


def stopped_log(log_directory: Path, batches: list[memoryview], roll_after: int = -1) -> Path:
    """Write and cleanly close the log of partition t-0, and return its directory."""
    log = open_log(log_directory / "t-0", index_interval_bytes=1)
    for number, made in enumerate(batches):
        append(log, made)
        if number == roll_after:
            log.roll(NOW_MS)
    log.close()
    (log_directory / META_PROPERTIES).touch()
    (log_directory / CLEAN_SHUTDOWN).touch()
    (log_directory / RECOVERY_POINTS).write_text(f"0\n1\nt 0 {log.log_end_offset}\n")
    return log_directory / "t-0"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A partition directory with offsets 0 to 23 in two segments of four batches each."""
    return stopped_log(tmp_path, [batch(3) for _ in range(8)], roll_after=3)


def overwrite(path: Path, position: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(position)
        file.write(data)


def repair(capfd: Capture, *words: object, status: int = 0) -> Any:
    capfd.readouterr()
    assert main(["storage", "repair", "--json", *map(str, words)]) == status
    return json.loads(capfd.readouterr().out)


def offsets_of(data: bytes) -> list[int]:
    return [h.base_offset + n for h in headers(data) for n in range(h.record_count)]


DAMAGE: dict[str, tuple[str, int, bytes, range]] = {
    "a value": (FIRST, 2 * SIZE - 3, b"!", range(3, 6)),
    "a length": (FIRST, SIZE + 8, b"\x7f", range(3, 6)),
    "a base offset": (FIRST, SIZE + 7, b"\x04", range(3, 6)),
    "a leader epoch": (FIRST, SIZE + 14, b"\x01", range(3, 6)),
    "the first batch": (FIRST, 16, b"\x09", range(3)),
    "zeros over two batches": (FIRST, SIZE + 30, bytes(SIZE), range(3, 9)),
    "the end of a sealed segment": (FIRST, 3 * SIZE, bytes(SIZE), range(9, 12)),
    "a whole segment": (FIRST, 0, b"\x02" * 4 * SIZE, range(12)),
    "the end of the log": (SECOND, 4 * SIZE - 3, b"!", range(21, 24)),
}


def overlapping_log(log_directory: Path, last: str) -> Path:
    """Merge two of three segments as Kafka does, up to offset 6, and keep the stale second one."""
    made = [batch(timestamp=NOW_MS + at * (last != "repeated")) for at in range(9)]
    log = open_log(folder := log_directory / "t-0")
    for offset, each in enumerate(made):
        if offset in (4, 8):
            log.roll(NOW_MS)
        append(log, each)
    log.close()
    (log_directory / META_PROPERTIES).touch()
    ending = placeholder(range(6, 7), read_header(made[6]).partition_leader_epoch)
    (folder / FIRST).write_bytes(bytes(made[1]) + (ending if last == "empty" else bytes(made[6])))
    if last == "newer than the stale copy":
        (folder / f"{4:020d}.log").write_bytes(made[4])
    for path in folder.glob("*index"):
        path.unlink()
    return folder


@pytest.mark.parametrize("overlap", ["stale", "corrupt"])
@pytest.mark.parametrize("last", ["empty", "repeated", "newer than the stale copy"])
def test_ambiguous_overlap_is_left_to_the_operator(
    tmp_path: Path, capfd: Capture, last: str, overlap: str
) -> None:
    folder = overlapping_log(tmp_path, last)
    before = {path.name: path.read_bytes() for path in folder.iterdir()}
    (found,) = repair(capfd, folder, "--yes", status=1)["ambiguousOverlaps"]
    assert (found["file"], found["overlapped"]) == (f"{folder}/{FIRST}", f"{folder}/{4:020d}.log")
    assert main(["storage", "repair", str(folder)]) == 1
    assert "--overlap stale" in (output := capfd.readouterr().out)
    assert "No damage" not in output
    assert {path.name: path.read_bytes() for path in folder.iterdir()} == before
    assert repair(capfd, folder, "--overlap", overlap)["repaired"]
    kept = FIRST if overlap == "stale" else f"{4:020d}.log"
    assert (folder / kept).read_bytes() == before[kept]
    assert len(list(folder.glob("*.cut"))) == 1
    assert not repair(capfd, folder)["repaired"]


@pytest.mark.parametrize("magic", [0, 1])
@pytest.mark.parametrize("is_damaged_too", [False, True])
def test_old_formats_are_not_skipped_unasked(
    folder: Path, capfd: Capture, magic: int, is_damaged_too: bool
) -> None:
    other = shutil.copytree(folder, folder.with_name("t-1"))
    for damaged in (other, folder) if is_damaged_too else (other,):
        overwrite(damaged / SECOND, SIZE - 3, b"!")
    (folder / FIRST).write_bytes(old_message(magic, bytes(200_000)))
    before = {path.name: path.read_bytes() for path in folder.iterdir()}

    result = repair(capfd, folder.parent, status=1)
    (old,) = result["oldFormats"]
    assert (old["topic"], old["partition"], old["file"]) == ("t", 0, str(folder / FIRST))
    assert [loss["partition"] for loss in result["losses"]] == [1]
    assert not repair(capfd, other, "--dry-run")["losses"]
    assert main(["storage", "repair", str(folder)]) == 1
    assert "Pass --yes" in (output := capfd.readouterr().out)
    assert "No damage" not in output
    assert len(repair(capfd, folder, "--dry-run", status=1)["losses"]) == 1 + is_damaged_too
    assert {path.name: path.read_bytes() for path in folder.iterdir()} == before

    assert repair(capfd, folder, "--yes")["repaired"]
    assert not repair(capfd, folder)["losses"]


def test_a_damaged_first_message_hides_the_old_format(folder: Path, capfd: Capture) -> None:
    (folder / FIRST).write_bytes(3 * old_message(1, b"old"))
    overwrite(folder / FIRST, len(old_message(1, b"")), b"!")
    assert repair(capfd, folder)["repaired"]


@pytest.mark.parametrize("what", DAMAGE)
def test_repair_loses_only_the_damaged_offsets(folder: Path, capfd: Capture, what: str) -> None:
    name, position, data, lost = DAMAGE[what]
    overwrite(folder / name, position, data)
    damaged = (folder / name).read_bytes()
    assert not repair(capfd, folder, "--dry-run", status=1)["repaired"]
    assert (folder / name).read_bytes() == damaged

    (loss,) = repair(capfd, folder.parent)["losses"]
    assert (loss["firstOffset"], loss["lastOffset"]) == (lost[0], lost[-1])
    assert Path(loss["keptIn"]).read_bytes() == damaged[loss["position"] :][: loss["size"]]
    assert repair(capfd, folder)["losses"] == []
    for clean in (True, False):
        log = open_log(folder, clean=clean)
        served = stored(log)
        assert offsets_of(served) == [offset for offset in range(24) if offset not in lost]
        assert log.log_end_offset == 24
        log.close()
    follower = open_log(folder.parent / "follower")
    assert follower.append_replicated(served, NOW_MS, gaps_allowed=False) == 24
    follower.close()


def test_repair_changes_only_the_named_partition(folder: Path, capfd: Capture) -> None:
    def contents(directory: Path) -> dict[str, bytes]:
        return {each.name: each.read_bytes() for each in directory.iterdir()}

    overwrite(folder / FIRST, 2 * SIZE - 3, b"!")
    neighbor = shutil.copytree(folder, folder.with_name(f"other-{folder.name}"))
    damaged = contents(folder)
    repair(capfd, folder.parent, "--dry-run", status=1)
    assert contents(folder) == contents(neighbor) == damaged
    repair(capfd, folder)
    assert contents(folder) != contents(neighbor) == damaged


def test_repair_recreates_a_damaged_abort_marker(tmp_path: Path, capfd: Capture) -> None:
    first, second = (batch(3, producer=(7, 0, at), transactional=True) for at in (0, 3))
    ends = marker(7, 0, committed=False), marker(7, 0, committed=True)
    folder = stopped_log(tmp_path, [first, ends[0], second, ends[1]])
    overwrite(folder / FIRST, SIZE, bytes(40))
    assert repair(capfd, folder)["losses"][0]["openProducers"] == []
    log = open_log(folder)
    assert [entry[:3] for entry in log.reader.aborted_transactions(0, 8)] == [(7, 0, 3)]
    log.close()


def test_repair_reports_transactions_that_may_have_lost_their_commit(
    tmp_path: Path, capfd: Capture
) -> None:
    records = batch(3, producer=(7, 0, 0), transactional=True)
    folder = stopped_log(tmp_path, [records, marker(7, 0, committed=True), batch()])
    overwrite(folder / FIRST, SIZE, bytes(40))
    assert repair(capfd, folder)["losses"][0]["openProducers"] == [7]


def test_repair_reports_the_faults_that_it_leaves_to_a_journal(
    folder: Path, capfd: Capture
) -> None:
    (folder.parent / CLEAN_SHUTDOWN).unlink()
    (folder.parent / RECOVERY_POINTS).write_text("0\n1\nt 0 12\n")
    (journal := folder.parent / JOURNAL_FOLDER).mkdir()
    (journal / "0").touch()
    overwrite(folder / SECOND, SIZE, bytes(SIZE))
    result = repair(capfd, folder)
    assert result["leftToJournal"] == [{"topic": "t", "partition": 0, "firstOffset": 15}]
    assert main(["storage", "repair", str(folder)]) == 0
    assert "left unchanged from offset 15 on" in (output := capfd.readouterr().out)
    assert "No damage" not in output
    (journal / "0").rename(journal / "0.outdated")  # No start will replay this.
    assert repair(capfd, folder)["repaired"]


def test_repair_refuses_the_directory_of_a_running_node(folder: Path, capfd: Capture) -> None:
    lock = LocalDisk().lock(f"{folder.parent}/.lock")
    assert main(["storage", "repair", str(folder)]) == 1
    lock.release()
    assert "stop the node first" in capfd.readouterr().err


@pytest.mark.parametrize(("answer", "status"), [(b"y\n", 0), (b"\n", 1), (b"\x04", 1)])
def test_repair_asks_for_confirmation(folder: Path, answer: bytes, status: int) -> None:
    overwrite(folder / FIRST, 2 * SIZE - 3, b"!")
    damaged = (folder / FIRST).read_bytes()
    keyboard, terminal = os.openpty()
    os.write(keyboard, answer)
    command = [sys.executable, "-m", "minikafka", "storage", "repair", str(folder)]
    ended = subprocess.run(command, stdin=terminal, stdout=terminal, stderr=terminal, check=False)
    shown = b""
    while b"[y/N]" not in shown and select([keyboard], [], [], 30)[0]:
        shown += os.read(keyboard, 4096)
    os.close(keyboard)
    os.close(terminal)
    assert shown.index(b"offsets 3 to 5 are lost") < shown.index(b"permanently? [y/N]")
    assert ended.returncode == status
    assert ((folder / FIRST).read_bytes() == damaged) == bool(status)


def test_repair_fails_if_its_question_cannot_be_shown(folder: Path) -> None:
    overwrite(folder / FIRST, 2 * SIZE - 3, b"!")
    damaged = (folder / FIRST).read_bytes()
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"y\n")
    read_only = os.open(os.ttyname(terminal), os.O_RDONLY | os.O_NOCTTY)
    command = [sys.executable, "-m", "minikafka", "storage", "repair", "--json", str(folder)]
    ended = subprocess.run(command, stdin=terminal, stderr=read_only, check=False)
    for descriptor in (keyboard, terminal, read_only):
        os.close(descriptor)
    assert (ended.returncode, (folder / FIRST).read_bytes()) == (1, damaged)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /dev/full")
def test_repair_continues_if_its_findings_cannot_be_written(folder: Path) -> None:
    overwrite(folder / FIRST, 2 * SIZE - 3, b"!")
    damaged = (folder / FIRST).read_bytes()
    command = [sys.executable, "-m", "minikafka", "storage", "repair", "--json", str(folder)]
    with Path("/dev/full").open("wb") as full:
        assert json.loads(subprocess.check_output(command, stderr=full))["losses"]
    assert (folder / FIRST).read_bytes() != damaged


@pytest.mark.parametrize("max_bytes", [SIZE, SIZE + 70, 2 * SIZE + 70, 10 * SIZE])
def test_reads_stop_before_a_corrupt_batch(folder: Path, max_bytes: int) -> None:
    overwrite(folder / FIRST, 3 * SIZE - 3, b"!")
    log = open_log(folder, clean=True)

    def whole_batches_from(offset: int) -> int:
        found = log.read(offset, max_bytes, max_offset=24, min_one_batch=True)
        assert found.region is not None
        found.region.release()
        return found.size // SIZE

    assert whole_batches_from(0) == min(max_bytes // SIZE, 2)
    assert whole_batches_from(3) == 1
    with pytest.raises(CorruptLogError, match=f"{FIRST}.*{2 * SIZE}.*CRC"):
        whole_batches_from(6)
    assert whole_batches_from(9) == 1
    log.close()


def test_repeated_read_of_a_corrupt_batch_marks_the_log_as_damaged(
    folder: Path, caplog: pytest.LogCaptureFixture
) -> None:
    log = open_log(folder)
    stored(log, 0)
    overwrite(folder / FIRST, 2 * SIZE - 3, b"!")
    with pytest.raises(CorruptLogError):
        read_repeatedly(lambda: log.read(3, SIZE, max_offset=24, min_one_batch=True))
    log.close()
    assert (
        damage_of(log)
        == f"{folder / FIRST}: corrupt at byte {SIZE}: the batch does not match its CRC"
    )
    assert damage_of(log) in caplog.text


def read_repeatedly(read: Callable[[], Any]) -> None:
    for _ in range(2):
        read().region.release()


def test_recovery_saves_the_truncated_data(
    folder: Path, caplog: pytest.LogCaptureFixture, capfd: Capture
) -> None:
    overwrite(folder / FIRST, SIZE + 16, b"\x09")
    whole = (folder / FIRST).read_bytes() + (folder / SECOND).read_bytes()
    open_log(folder).close()
    kept = sorted(folder.glob("*.cut"))
    assert b"".join(path.read_bytes() for path in (folder / FIRST, *kept)) == whole
    assert f"6 readable records at offsets 6 to 11, kept in {kept[0]}" in caplog.text
    assert f"12 readable records at offsets 12 to 23, kept in {kept[1]}" in caplog.text
    capfd.readouterr()
    assert main(["dump-log", "--json", "--deep-iteration", *map(str, kept)]) == 1
    lines = map(json.loads, capfd.readouterr().out.splitlines())
    assert [line["offset"] for line in lines if line["kind"] == "record"] == list(range(6, 24))


def test_only_the_newest_cut_files_are_kept(folder: Path) -> None:
    for number in range(8):
        overwrite(folder / SECOND, 4 * SIZE, b"torn")
        open_log(folder, wall_ms=NOW_MS + number).close()
    times = sorted(int(path.name.split(".")[1]) - NOW_MS for path in folder.glob("*.cut"))
    assert times == [3, 4, 5, 6, 7]


def test_torn_tails_do_not_evict_saved_records(folder: Path) -> None:
    saved = [folder / f"{0:020d}.{number}.cut" for number in range(5)]
    for path in saved:
        path.write_bytes(batch(3))
    for number in range(6):
        overwrite(folder / SECOND, 4 * SIZE, b"torn")
        open_log(folder, wall_ms=NOW_MS + number).close()
    assert all(path.exists() for path in saved)
    overwrite(folder / SECOND, 4 * SIZE - 4, b"flip")
    open_log(folder, wall_ms=NOW_MS + 6).close()
    assert [path for path in saved if path.exists()] == saved[1:]
    assert len(list(folder.glob("*.torn.cut"))) == 5


def test_the_zeros_of_preallocation_are_not_kept(folder: Path) -> None:
    overwrite(folder / SECOND, 3 << 20, b"\0")
    open_log(folder).close()
    assert not list(folder.glob("*.cut"))
