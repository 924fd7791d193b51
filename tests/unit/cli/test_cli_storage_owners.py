"""Tests that root's `minikafka storage` leaves a node's files to the node's user."""

import errno
import os
from contextlib import nullcontext

import pytest
from harness.system_calls import failing, refusing
from unit.cli.test_cli_storage import DYNAMIC, Node
from unit.log.making import batch
from unit.log.test_log_repair import FIRST, SIZE, overwrite, stopped_log

from minikafka.cli.main import main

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


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_file_behind_a_link_keeps_its_owner(damaged, tmp_path, link):
    (elsewhere := tmp_path / "elsewhere").touch()
    link(elsewhere, damaged / ".lock")
    assert repair(damaged) == 0
    assert elsewhere.stat().st_uid == 0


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
