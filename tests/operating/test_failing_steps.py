"""Makes each step of the scripts and blocks of docs/operating fail, however people run them."""

import re
import shutil
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.documents import shell_blocks
from harness.guides import blocks
from harness.hosts import systemctl
from harness.hosts.machines import (
    FORMAT,
    SETTINGS,
    UNIT,
    Machine,
    assert_orders,
    machines,
    write_orders,
)
from harness.project_files import ROOT

PAGE = "operating/backups.md"
BACKUP, RESTORE = shell_blocks(PAGE, "Back up and restore")
(CHECK,) = shell_blocks("operating/upgrading.md", "Checking a node first")
UPGRADE = shell_blocks("operating/upgrading.md", "Upgrade")[0]
NEW_ENVIRONMENT = "opt/minikafka-" + re.findall(r"(?m)^release=(\w+)", UPGRADE)[0]
ADD_DISK, REPLACE_DISK = shell_blocks("operating/disks.md", "Add or replace a disk")
SHELLS = {"script": "bash", "script-with-set-e": "bash -e", "terminal": "bash --norc -i"}
CHANGES_DATA = re.compile(
    r"storage format|cp -a|log\.dirs=\.\*|--execute|cluster retire|--upgrade|apache\.conf|-voter"
    "|-mindepth"
)
# Without a PATH, bash passes every program to this function. A step is a program and the number of
# its call, such as tar#2. A health check is no step, because its loop repeats it until it passes.
# Neither is flock, which may fail on a file system without locks.
INTERCEPT = """
export programs=$PATH PATH=/nonexistent
command_not_found_handle() {{
  PATH=$programs
  if [ "$*" != "minikafka cluster health" ] && [ "$1" != flock ]; then
    echo "$1" >> steps
    [ "$1#$(grep -cx "$1" steps)" != "{failing}" ] || return 1
  fi
  {otherwise}
}}
export -f command_not_found_handle
"""


def status_of(
    machine: Machine, block: str, shell: str, failing: str = "", *, pretend: bool = False
) -> int:
    """Run a block in which the step `failing` fails. With `pretend`, the others do nothing."""
    (machine.root / "steps").write_text("")
    intercept = INTERCEPT.format(failing=failing, otherwise="" if pretend else 'exec env "$@"')
    block = machine.localized(block.replace('"$new/bin/pip"', "pip"))
    done = machine.attempt(SHELLS[shell].split(), f'{intercept}{block}echo "block: $?"\n')
    if printed := re.search(r"(?m)block: (\d+)$", done.stdout):
        assert shell != "script-with-set-e" or printed[1] == "0", "the script has continued"
        return int(printed[1])
    assert shell == "script-with-set-e", f"the block has closed the shell:\n{done.stdout}"
    return done.returncode


def steps_of(machine: Machine, block: str, shell: str, *, pretend: bool = False) -> list[str]:
    """Run a block, which must succeed, and return its steps."""
    assert status_of(machine, block, shell, pretend=pretend) == 0, block
    calls = Counter((machine.root / "steps").read_text().split())
    return [f"{name}#{n}" for name, count in calls.items() for n in range(1, count + 1)]


def archive_of(machine: Machine) -> Path:
    return machine.root / "var/backups/minikafka.tar.gz"


def contents(directory: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in directory.iterdir()}


@pytest.fixture
def machine() -> Iterator[Machine]:
    with machines(1) as (made,):
        made.borrow_software()
        made.add_program("/usr/local/bin/pip", ["true"])
        yield made


@pytest.fixture
async def node(machine: Machine) -> Machine:
    """A node with two disks, which has written one order before its backup and one after it."""
    machine.run(SETTINGS + FORMAT + UNIT + ADD_DISK)
    await write_orders(machine, b"saved")
    machine.run(BACKUP)
    await write_orders(machine, b"newer")
    return machine


async def test_a_failed_backup_keeps_the_archive_and_the_node(node: Machine) -> None:
    steps = steps_of(node, BACKUP, "script")
    assert {"systemctl#2", "tar#1", "mv#1"} <= set(steps)
    backups = contents(archive_of(node).parent)
    await write_orders(node, b"newest")
    for step in steps:
        assert status_of(node, BACKUP, "script", step) != 0, step
        assert contents(archive_of(node).parent) == backups, step
        assert systemctl.is_running(node.unit), step
        await assert_orders(node, b"saved", b"newer", b"newest")


async def test_a_failed_restore_keeps_the_newer_data(node: Machine) -> None:
    directories = [node.root / "var/lib/minikafka/data", node.root / "mnt/disk2/minikafka"]
    for directory in directories:
        (directory / "newer").touch()

    def undo() -> None:
        systemctl.stop(node.unit)
        for directory in directories:
            if (before := directory.with_suffix(".before")).exists():
                if directory.exists():
                    shutil.rmtree(directory)
                before.rename(directory)
        node.run("systemctl start minikafka")

    steps = steps_of(node, RESTORE, "script")
    assert {"tar#3", "mv#4", "systemctl#2"} <= set(steps)
    await assert_orders(node, b"saved")
    undo()
    for step in steps:
        assert status_of(node, RESTORE, "script", step) != 0, step
        ages = {(each / "newer").exists() for each in directories if each.exists()}
        assert ages != {True, False}, f"{step} has left directories of different ages"
        assert not any(each.with_suffix(".restoring").exists() for each in directories), step
        if step.startswith(("mv", "systemctl#2")):
            assert not systemctl.is_running(node.unit), step
            undo()
            await assert_orders(node, b"saved", b"newer")
        else:
            assert systemctl.is_running(node.unit), step
            assert all((each / "newer").exists() for each in directories), step

    assert status_of(node, RESTORE, "script", "mv#4") != 0
    node.run(RESTORE)
    await assert_orders(node, b"saved")


@pytest.mark.parametrize("shell", SHELLS)
async def test_a_failed_upgrade_leaves_the_node_and_its_installation(
    node: Machine, shell: str
) -> None:
    def state() -> tuple[str, dict[str, bytes]]:
        return node.unit.with_suffix(".pid").read_text(), contents(node.root / "opt/minikafka/bin")

    before, unit = state(), node.unit.read_text()
    assert status_of(node, UPGRADE, shell) != 0, "the new environment does not exist yet"
    assert node.unit.read_text() == unit

    node.add_environment(NEW_ENVIRONMENT)
    node.add_program("/usr/local/bin/python3.15", ["true"])
    checking = ["python3.15#1", "pip#1"]
    switching = ["systemd-run#1", "sed#1", "systemctl#1", "systemctl#2", "systemctl#3", "ln#1"]
    for block, steps in ((CHECK, checking), (UPGRADE, switching)):
        for step in steps:
            assert status_of(node, block, shell, step) != 0, step
            assert state() == before, step
    await assert_orders(node, b"saved", b"newer")

    assert steps_of(node, CHECK, shell) == checking
    assert steps_of(node, UPGRADE, shell) == switching
    assert systemctl.read_unit(node.unit)["ExecStart"].startswith(
        f"{node.root}/{NEW_ENVIRONMENT}/bin/"
    )
    assert state()[0] != before[0]
    assert state()[1] == before[1]
    await assert_orders(node, b"saved", b"newer")


def test_an_upgrade_never_restarts_the_earlier_release(machine: Machine) -> None:
    machine.run(SETTINGS + FORMAT + UNIT.replace("minikafka-broker", "minikafka broker"))
    machine.add_environment(NEW_ENVIRONMENT)
    pid_file, command = machine.unit.with_suffix(".pid"), machine.root / "usr/local/bin/minikafka"
    before = pid_file.read_text(), command.readlink()

    drop_in = machine.unit.with_suffix(".service.d") / "own.conf"
    drop_in.parent.mkdir()
    drop_in.write_text(f"ExecStart={systemctl.read_unit(machine.unit)['ExecStart']}")
    done = machine.attempt(["bash", "-c", machine.localized(UPGRADE)])
    assert (done.returncode, "Point the unit's ExecStart" in done.stdout) == (1, True), done.stdout
    assert (pid_file.read_text(), command.readlink()) == before

    drop_in.unlink()
    machine.run(UPGRADE)
    assert f"/{NEW_ENVIRONMENT}/bin/" in systemctl.read_unit(machine.unit)["ExecStart"]
    assert pid_file.read_text() != before[0]


@pytest.mark.parametrize("shell", SHELLS)
def test_blocks_that_format_or_move_data_fail_with_each_step(machine: Machine, shell: str) -> None:
    pages = sorted((ROOT / "docs/operating").glob("*.md"))
    scripts = [each.text for page in pages for each in blocks(page) if each.language == "bash"]
    scripts = list(filter(CHANGES_DATA.search, scripts))
    assert {FORMAT, ADD_DISK, REPLACE_DISK} <= set(scripts)
    machine.run("touch cluster.env\nmkdir /etc/systemd/system/minikafka.service.d")
    for script in scripts:
        for step in steps_of(machine, script, shell, pretend=True):
            assert status_of(machine, script, shell, step, pretend=True) != 0, f"{step}: {script}"


async def test_an_incomplete_archive_is_neither_kept_nor_restored(node: Machine) -> None:
    saved = archive_of(node).read_bytes()
    small_disk = 'tar() { (ulimit -f 1; command tar "$@"); }\nexport -f tar\n'
    assert status_of(node, small_disk + BACKUP, "script") != 0
    assert contents(archive_of(node).parent) == {"minikafka.tar.gz": saved}

    archive_of(node).write_bytes(saved[: len(saved) // 2])
    assert status_of(node, RESTORE, "script") != 0
    archive_of(node).unlink()
    assert status_of(node, RESTORE, "script") != 0
    await assert_orders(node, b"saved", b"newer")


@pytest.mark.parametrize(
    "settings",
    [
        "log.dir=/mnt/larger/a/",
        "log.dirs = /mnt/larger/a, \\\n  /var/lib/minikafka/b\nmetadata.log.dir=/mnt/larger/c",
        "log.dirs=/var/lib/minikafka/link",
        "log.dirs=/mnt/larger/a/logs,/mnt/larger/a-b\nmetadata.log.dir=/mnt/larger/a",
    ],
)
async def test_a_new_machine_gets_every_directory(machine: Machine, settings: str) -> None:
    machine.run("mkdir /mnt/larger/target\nln -s /mnt/larger/target /var/lib/minikafka/link")
    machine.run(re.sub("log.dirs=.*", lambda _: settings, SETTINGS) + FORMAT)
    machine.run(f"chown -R minikafka /mnt/larger\n{UNIT}")
    await write_orders(machine, b"saved")
    machine.run(f"{BACKUP}systemctl stop minikafka")
    machine.run("rm -rf /etc/minikafka /mnt/larger/* /var/lib/minikafka/b")
    (restoring_settings,) = re.findall(r"`(tar -xzPf .+?)`", (ROOT / "docs" / PAGE).read_text())
    machine.run(f"{restoring_settings}\n{RESTORE}")
    await assert_orders(machine, b"saved")


async def test_an_archive_of_the_earlier_guide_is_restored_if_it_is_complete(
    machine: Machine,
) -> None:
    machine.set_up()
    await write_orders(machine, b"saved")
    saving = "tar -czf /var/backups/minikafka.tar.gz -C /var/lib/minikafka data -C /etc/ minikafka"
    machine.run(f"systemctl stop minikafka\n{saving}\nsystemctl start minikafka")
    await write_orders(machine, b"lost")
    machine.run(RESTORE)
    await assert_orders(machine, b"saved")
    machine.run(ADD_DISK)
    assert status_of(machine, RESTORE, "script") != 0


async def test_a_backup_that_cannot_clean_up_starts_the_node(node: Machine) -> None:
    node.run("mkdir /var/backups/minikafka.tar.gz.new")
    assert status_of(node, BACKUP, "script-with-set-e") != 0
    assert systemctl.is_running(node.unit)


async def test_backup_and_restore_follow_the_disk_recipes(machine: Machine) -> None:
    machine.set_up()
    written = []
    for recipe in (ADD_DISK, REPLACE_DISK):
        machine.run(BACKUP + recipe)
        written.append(b"%d" % len(written))
        await write_orders(machine, written[-1])
        assert status_of(machine, RESTORE, "script") != 0
        machine.run(BACKUP)
        await write_orders(machine, b"lost")
        machine.run(RESTORE)
        await assert_orders(machine, *written)

    saved = archive_of(machine).read_bytes()
    machine.run("systemctl stop minikafka\nmv /mnt/disk2/minikafka /mnt/disk2/unmounted")
    assert status_of(machine, BACKUP, "script") != 0
    assert archive_of(machine).read_bytes() == saved
    machine.run("sed -i 's|,/mnt/disk2/minikafka||' /etc/minikafka/server.properties")
    assert status_of(machine, RESTORE, "script") != 0
