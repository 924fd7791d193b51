"""Tests which entries of /etc/fstab keep a node from creating a cluster."""

import os

import pytest
from harness.brokers.broker import free_port
from unit.node.test_creation_default import ID, SETTING

from minikafka.cli.commands.up.supervisor import Supervisor
from minikafka.cli.main import main
from minikafka.doctor.node_examination import NodeStart, examine_node
from minikafka.server.node.command import _load
from minikafka.server.node.command_line import parse_command_line
from minikafka.server.node.formatting import missing_mount
from minikafka.server.node.formatting.missing_mount import missing_mount_point

pytestmark = pytest.mark.skipif(os.name != "posix", reason="the paths are those of POSIX")


@pytest.fixture
def tables(tmp_path, monkeypatch):
    """Return a function that gives the product another fstab and other mounts."""

    def write(fstab, *mounted):
        (tmp_path / "fstab").write_bytes(os.fsencode(fstab))
        lines = (f"2 1 8:1 / {point} rw - ext4 /dev/sdb rw\n" for point in ("/", *mounted))
        (tmp_path / "mountinfo").write_text("".join(lines))

    monkeypatch.setattr(missing_mount, "FSTAB", str(tmp_path / "fstab"))
    monkeypatch.setattr(missing_mount, "MOUNT_TABLE", str(tmp_path / "mountinfo"))
    return write


@pytest.mark.parametrize(
    ("fstab", "mounted", "missing"),
    [
        ("UUID=1 /disks/a ext4 defaults 0 2", [], "/disks/a"),
        ("UUID=1\t/disks/a/\text4", [], "/disks/a"),
        ("UUID=1 /disks/a/my\\040data ext4", [], "/disks/a/my data"),
        ("# \udcff\nUUID=1 /disks/a ext4 nofail", ["/disks"], "/disks/a"),
        ("UUID=1 /disks/a ext4", ["/disks/a/other"], "/disks/a"),
        ("UUID=1 /disks/a ext4", ["/disks/a", "/disks"], "/disks/a"),
        ("UUID=1 /disks/a ext4\nUUID=2 /disks ext4", [], "/disks/a"),
        ("UUID=1 /disks/a ext4", ["/disks/a"], None),
        ("UUID=1 /disks auto nofail", ["/disks/a"], None),
        ("UUID=1 / ext4\nUUID=2 none swap\nUUID=3 swap swap", [], None),
        ("none /disks tmpfs defaults", [], None),
        ("UUID=1 /disks swap sw\nUUID=2 /disks/a ignore", [], None),
        ("UUID=1 /disks/a ext4 noauto", [], "/disks/a"),
        ("#UUID=1 /disks/a ext4\n # /disks ext4", [], None),
        ("UUID=1 /disks/a/my ext4\nUUID=2 /disks/a/my\\040data/logs ext4", [], None),
        ("/disks/a\n\n\0", [], None),
    ],
)
def test_only_a_listed_disk_that_does_not_hold_the_directory_is_missing(
    tables, fstab, mounted, missing
):
    tables(fstab, *mounted)
    assert missing_mount_point("/disks/a/my data") == missing


@pytest.mark.parametrize("name", ["fstab", "mountinfo"])
def test_an_unreadable_table_is_no_evidence(tables, tmp_path, name):
    tables("UUID=1 /disks ext4")
    (tmp_path / name).unlink()
    assert missing_mount_point("/disks/a") is None
    (tmp_path / name).mkdir()
    assert missing_mount_point("/disks/a") is None


def test_links_are_followed(tables, tmp_path):
    (link := tmp_path / "link").symlink_to("/disks/a")
    for point in "/disks/a", link:
        tables(f"UUID=1 {point} ext4")
        assert missing_mount_point(f"{link}/data") == "/disks/a"
        tables(f"UUID=1 {point} ext4", "/disks/a")
        assert missing_mount_point(f"{link}/data") is None
    tables(f"UUID=1 {tmp_path} ext4")
    assert missing_mount_point(f"{link}/data") is None


@pytest.mark.parametrize(
    ("text", "words", "variables", "may_create"),
    [
        (None, "", {}, False),
        (None, "--override=log.dirs=/disks/a", {}, False),
        ("log.dirs=./data", "", {}, False),
        ("log.dir=/disks/a", f"--cluster-id={ID}", {}, False),
        ("log.dirs=/other\nmetadata.log.dir=/disks/a", f"--cluster-id={ID}", {}, False),
        ("log.dirs=/disks/a", "", {"MINIKAFKA_IMAGE": "1"}, False),
        ("log.dirs=/disks/a", "", {"STORAGE_FORMAT_ARGS": "--standalone"}, False),
        ("log.dirs=/other,/disks/a", f"--cluster-id={ID}", {}, True),
        ("", f"--cluster-id={ID}", {}, True),
        ("log.dirs=/disks/a", "--dev", {}, True),
        (f"log.dirs=/disks/a\n{SETTING}=true", "", {}, True),
        (None, "--write-config=copy.properties", {}, True),
    ],
)
def test_only_dev_and_the_setting_allow_a_cluster_below_it(
    tables, tmp_path, monkeypatch, text, words, variables, may_create
):
    tables(f"UUID=1 /disks ext4\nUUID=2 {tmp_path} ext4")
    monkeypatch.chdir(tmp_path)
    (file := tmp_path / "server.properties").write_text(f"node.id=1\n{text}\n")
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    line = parse_command_line([str(file)] * (text is not None) + words.split())
    assert _load(line).settings().minikafka_cluster_creation_enable == may_create


@pytest.mark.parametrize("setting", ["", f"{SETTING}=true"])
@pytest.mark.parametrize("mounted", [[], ["/disks"]])
async def test_the_doctor_names_the_mount_point(tables, tmp_path, mounted, setting):
    tables("UUID=1 /disks ext4", *mounted)
    listener = f"listeners=PLAINTEXT://127.0.0.1:{free_port()}"
    (file := tmp_path / "server.properties").write_text(f"{listener}\nlog.dirs=/disks/a\n{setting}")
    report = await examine_node(NodeStart(str(file), cluster_id=ID), None, {})
    named = [each.subjects for each in report.findings if each.code == "mount-missing"]
    assert named == ([] if mounted or setting else [("/disks",)])


@pytest.mark.parametrize("remedy", ["mount", "--dev", f"--override {SETTING}=true"])
def test_up_creates_no_cluster_below_it(tables, tmp_path, monkeypatch, capsys, remedy):
    monkeypatch.setattr(Supervisor, "run", lambda self, parent: 0)
    fstab = f"UUID=1 {(disk := tmp_path / 'disk')} ext4"
    up = ["up", "--brokers", "1", "--port", "0", "--data", f"{disk}/cluster"]
    tables(fstab)
    assert main(up) == 1
    assert f"lists the mount point {disk}," in capsys.readouterr().err
    assert not disk.exists()
    if remedy == "mount":
        tables(fstab, disk)
    assert main(up + remedy.removeprefix("mount").split()) == 0
    assert (disk / "cluster/broker-1/meta.properties").exists()
    tables(fstab)
    assert main(up) == 0
