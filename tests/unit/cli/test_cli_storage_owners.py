"""Tests that root's `minikafka storage` leaves a node's files to the node's user."""

import errno
import os
from contextlib import closing, nullcontext

import pytest
from harness.system_calls import failing, refusing
from unit.cli.test_cli_storage import DYNAMIC, Node
from unit.log.making import batch
from unit.log.test_log_repair import FIRST, SIZE, overwrite, stopped_log

from minikafka.cli.main import main
from minikafka.runtime.disk.owners import OwnerKeepingDisk, open_without_foreign_links

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change an owner")

OWNER = (4321, 8765)


def owners(directory):
    return {(each.lstat().st_uid, each.lstat().st_gid) for each in directory.rglob("*")}


def fault(operation):
    return failing(operation, errno.EIO) if operation else nullcontext()


@pytest.fixture
def damaged(tmp_path):
    (directory := tmp_path / "data").mkdir()
    folder = stopped_log(directory, [batch(3) for _ in range(8)], roll_after=3)
    overwrite(folder / FIRST, 2 * SIZE - 3, b"!")
    for each in (directory, *directory.rglob("*")):
        os.chown(each, *OWNER)
    return directory


def repair(directory, *words):
    return main(["storage", "repair", "--yes", str(directory), *words])


@pytest.mark.parametrize("operation", [None, "append", "fsync", "fsync_dir", "rename"])
def test_repair_keeps_the_owner_even_if_it_fails(damaged, operation):
    with fault(operation):
        assert repair(damaged) == (1 if operation else 0)
    assert owners(damaged) == {OWNER}


def test_dry_run_leaves_a_lock_that_the_node_can_take(damaged):
    assert repair(damaged, "--dry-run") == 1
    assert (damaged / ".lock").stat().st_uid == OWNER[0]


def contents(directory):
    files = (each for each in directory.rglob("*") if each.is_file() and each.name != ".lock")
    return {each: (each.read_bytes(), each.stat().st_uid) for each in files}


@pytest.fixture
def private(tmp_path):
    (path := tmp_path / "private").write_bytes(b"only for root" * 50)
    return path


@pytest.mark.parametrize("link", [os.symlink, os.link])
@pytest.mark.parametrize("name", ["../.lock", FIRST, f"{FIRST}.cleaned"])
def test_link_to_another_users_file_is_refused_before_any_change(
    damaged, private, link, name, capsys
):
    path = next(damaged.glob(f"*/{FIRST}")).parent / name
    path.unlink(missing_ok=True)
    link(private, path)
    before = contents(damaged.parent)
    assert repair(damaged) == 1
    assert "run the command as that user" in capsys.readouterr().err
    assert contents(damaged.parent) == before


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_link_to_the_users_own_file_is_repaired(damaged, tmp_path, link):
    segment = next(damaged.glob(f"*/{FIRST}"))
    link(segment.rename(tmp_path / "moved"), segment)
    assert (repair(damaged), repair(damaged, "--dry-run")) == (0, 0)


def test_file_that_root_left_behind_is_repaired(damaged):
    os.chown(next(damaged.glob(f"*/{FIRST}")), 0, 0)
    assert repair(damaged) == 0
    assert owners(damaged) == {OWNER}


def test_link_that_appears_during_the_confirmation_is_refused(damaged, private, monkeypatch):
    def swap(options):
        (segment := next(damaged.glob(f"*/{FIRST}"))).unlink()
        segment.symlink_to(private)
        return True

    monkeypatch.setattr("minikafka.cli.commands.storage.repair._is_wanted", swap)
    assert repair(damaged) == 1
    assert not any(b"only for root" in each.read_bytes() for each in damaged.glob("*/*.cut"))


def test_disk_neither_reads_nor_changes_nor_creates_a_foreign_file(damaged, private, tmp_path):
    (damaged / "a.tmp").symlink_to(private)
    (damaged / "folder").symlink_to(tmp_path)
    (damaged / "dangling").symlink_to(tmp_path / "new")
    before = contents(tmp_path)
    with closing(OwnerKeepingDisk(opener=open_without_foreign_links)) as disk:
        with pytest.raises(PermissionError):
            disk.replace(f"{damaged}/a", b"new")
        with pytest.raises(PermissionError):
            disk.read_bytes(f"{damaged}/folder/private")
        with pytest.raises(FileNotFoundError):
            disk.lock(f"{damaged}/dangling")
    assert contents(tmp_path) == before


def test_repair_warns_if_the_owner_cannot_be_changed(damaged, monkeypatch, caplog):
    monkeypatch.setattr("os.fchown", refusing(errno.EPERM))
    assert repair(damaged) == 0
    assert f"cannot give {damaged}/.lock to the owner" in caplog.text


@pytest.mark.parametrize("operation", [None, "fsync", "rename"])
def test_format_keeps_the_owner_even_if_it_fails(tmp_path, operation):
    (home := tmp_path / "home").mkdir()
    os.chown(home, *OWNER)
    node = Node(tmp_path, DYNAMIC | {"log.dirs": f"{home}/new/a,{home}/b"})
    with fault(operation):
        assert node.format("--standalone") == (1 if operation else 0)
    assert owners(home) == {OWNER}
