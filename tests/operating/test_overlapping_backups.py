"""Runs the backup scripts beside each other, after a killed run, and among other users' files."""

import os
import shutil
import signal
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from harness.documents import shell_blocks
from harness.hosts.machines import FORMAT, SETTINGS, Machine, machines
from harness.waiting import wait_until

BACKUP, RESTORE = map(str.strip, shell_blocks("operating/backups.md", "Back up and restore"))
ARCHIVE, DATA = "var/backups/minikafka.tar.gz", "var/lib/minikafka/data"
PAUSING = """#!/bin/bash
if [[ $PAUSE_AT && " ${{0##*/}} $* " == *" $PAUSE_AT "* ]]; then
  touch paused
  read -r
fi
exec {program} "$@"
"""
STEPS = [(BACKUP, "stop"), (BACKUP, "-czPf"), (RESTORE, "-tzPf"), (RESTORE, "-xzPf")]
STEPS += [(BACKUP, "start"), (RESTORE, "start")]
AT_EACH_STEP = pytest.mark.parametrize(
    ("command", "step"), STEPS, ids=[f"{each.split()[0][-7:]} {step}" for each, step in STEPS]
)


@pytest.fixture
def machine() -> Iterator[Machine]:
    """A machine with a formatted directory and a backup, whose systemctl only records its calls."""
    with machines(1) as (made,):
        made.borrow_software()
        for name, program in ("tar", shutil.which("tar")), ("systemctl", "echo >> calls"):
            (file := made.root / "usr/local/bin" / name).write_text(PAUSING.format(program=program))
            file.chmod(0o755)
        made.run(SETTINGS + FORMAT + BACKUP)
        yield made


@contextmanager
def paused(machine: Machine, command: str, step: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a script until a child gets the argument `step`. Closing its input lets it continue."""
    with subprocess.Popen(
        machine.localized(command).split(),
        cwd=machine.root,
        env=machine.environment() | {"PAUSE_AT": step},
        stdin=subprocess.PIPE,
        start_new_session=True,
    ) as script:
        try:
            wait_until((machine.root / "paused").exists)
            yield script
        finally:
            with suppress(ProcessLookupError):
                os.killpg(script.pid, signal.SIGKILL)


def attempt(machine: Machine, command: str) -> subprocess.CompletedProcess[str]:
    return machine.attempt(machine.localized(command).split())


def assert_only_a_private_archive(machine: Machine) -> None:
    (archive,) = (machine.root / "var/backups").iterdir()
    assert archive.lstat().st_mode == 0o100600
    machine.run(f"tar -tzPf {ARCHIVE} /{DATA}/meta.properties")


@AT_EACH_STEP
def test_a_second_run_changes_nothing(machine: Machine, command: str, step: str) -> None:
    machine.run("cp /etc/minikafka/server.properties copy")
    state = "cat calls\nls -liR --full-time /var/backups /var/lib/minikafka"
    with paused(machine, command, step) as first:
        before = machine.run(state)
        for second in (BACKUP, f"{RESTORE} --unit minikafka.service --settings copy"):
            refused = attempt(machine, second)
            assert refused.returncode == 1
            assert "another backup or restore" in refused.stdout
        assert machine.run(state) == before
        first.communicate()
        assert first.returncode == 0
    assert_only_a_private_archive(machine)


@AT_EACH_STEP
def test_the_children_of_a_killed_run_hold_no_lock(
    machine: Machine, command: str, step: str
) -> None:
    with paused(machine, command, step) as first:
        first.kill()
        first.wait()
        machine.run(BACKUP)
    assert_only_a_private_archive(machine)


def test_the_start_after_a_failure_holds_no_lock(machine: Machine) -> None:
    with paused(machine, f"{BACKUP} --archive missing/a.tar.gz", "start") as first:
        first.kill()
        first.wait()
        machine.run(BACKUP)


@pytest.mark.parametrize("command", [BACKUP, RESTORE], ids=["backup", "restore"])
@pytest.mark.parametrize("descriptor", [8, 9])
def test_the_caller_keeps_its_own_lock(machine: Machine, command: str, descriptor: int) -> None:
    locking = f"exec {descriptor}> jobs.lock\nflock {descriptor}\nexec {command}\n"
    (machine.root / "job").write_text(machine.localized(locking))
    with paused(machine, "bash job", "-czPf" if command == BACKUP else "-xzPf"):
        assert attempt(machine, "flock --nonblock jobs.lock true").returncode == 1


def test_another_node_is_backed_up_meanwhile(machine: Machine) -> None:
    other = (SETTINGS + FORMAT).replace("server.properties", "other.properties")
    machine.run(other.replace("minikafka/data", "minikafka/other"))
    with paused(machine, BACKUP, "-czPf"):
        machine.run(f"{BACKUP} --settings /etc/minikafka/other.properties --archive other.tgz")


@pytest.mark.parametrize("command", [BACKUP, RESTORE], ids=["backup", "restore"])
def test_only_the_owner_can_open_the_lock(machine: Machine, command: str) -> None:
    machine.run(f"rm /run/*\numask 0\nflock /etc/minikafka/server.properties {command}")
    (lock,) = (machine.root / "run").iterdir()
    assert lock.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("fault", ["rm -r run", "ln -s /bin/false /usr/local/bin/flock"])
def test_the_scripts_run_where_locks_fail(machine: Machine, fault: str) -> None:
    machine.run(f"{fault}\nrm {ARCHIVE}")
    assert machine.run(f"{BACKUP}\ntouch {DATA}/newer\n{RESTORE}") == ""
    assert not (machine.root / DATA / "newer").exists()


@pytest.mark.parametrize("planting", ["install -m 666", "ln", "ln -sr"])
def test_an_existing_temporary_file_is_not_reused(machine: Machine, planting: str) -> None:
    machine.run(f"echo kept > other\n{planting} other {ARCHIVE}.new\n{BACKUP}")
    assert (machine.root / "other").read_text() == "kept\n"
    assert_only_a_private_archive(machine)


@pytest.mark.parametrize("target", ["other", "missing", "/dev/null"])
def test_a_link_that_appears_after_the_removal_is_refused(machine: Machine, target: str) -> None:
    saved = (machine.root / ARCHIVE).read_bytes()
    machine.run("echo kept > other")
    planting = f'/bin/rm "$@" && ln -s {machine.root / target} {ARCHIVE}.new'
    machine.add_program("/usr/local/bin/rm", ["sh", "-c", planting, "rm"])
    assert attempt(machine, BACKUP).returncode == 1
    assert (machine.root / ARCHIVE).read_bytes() == saved
    assert (machine.root / "other").read_text() == "kept\n"
    assert not (machine.root / "missing").exists()
    assert (machine.root / "calls").read_text().endswith("start minikafka\n")


def let_everyone_read_new_files(folder: Path) -> None:
    """Give a folder the default ACL of `setfacl -d -m o::r`."""
    owner, group, others = 0x01, 0x04, 0x20
    entries = (struct.pack("<HHi", *each, -1) for each in ((owner, 7), (group, 4), (others, 4)))
    os.setxattr(folder, "system.posix_acl_default", struct.pack("<I", 2) + b"".join(entries))


def test_the_archive_is_private_despite_a_default_acl(machine: Machine) -> None:
    let_everyone_read_new_files(machine.root / "var/backups")
    machine.run(BACKUP)
    assert_only_a_private_archive(machine)
