"""The broker on a simulated disk that follows Windows' rules for open files and for names.

To run more seeds, use `python -m minikafka.sim --workload files --nodes any --seeds 1000`.
"""

import asyncio

import pytest

from minikafka.sim.combined.windows import BRANCHES
from minikafka.sim.combined.workload import run_files
from minikafka.sim.disk import SimDisk
from minikafka.sim.mount import Mount


@pytest.fixture
def device() -> SimDisk:
    device = SimDisk()
    device.follow_windows_rules()
    device.mount().mkdir("/logs/t-0", parents=True)
    return device


CHANGES = {
    "remove the file": lambda disk: disk.unlink("/logs/t-0/a.log"),
    "replace the file": lambda disk: disk.replace("/logs/t-0/a.log", b"new"),
    "rename the file": lambda disk: disk.rename("/logs/t-0/a.log", "/logs/t-0/a.log.deleted"),
    "rename its directory": lambda disk: disk.rename("/logs/t-0", "/logs/t-0.1-delete"),
    "rename a directory above": lambda disk: disk.rename("/logs", "/old"),
}


@pytest.mark.parametrize("change", CHANGES)
def test_another_process_cannot_change_an_open_file(device: SimDisk, change: str) -> None:
    file = device.mount().open("/logs/t-0/a.log")
    with pytest.raises(PermissionError):
        CHANGES[change](device.mount())
    file.close()
    CHANGES[change](device.mount())


def closed_file_with_region(disk: Mount):
    file = disk.open("/logs/t-0/a.log")
    file.append((b"old",))
    region = file.region(0, 3)
    file.close()
    return region


@pytest.mark.parametrize("change", CHANGES)
def test_response_follows_a_rename_and_never_reads_another_file(
    device: SimDisk, change: str
) -> None:
    disk = device.mount()
    region = closed_file_with_region(disk)
    CHANGES[change](disk)
    disk.mkdir("/logs/t-0", parents=True)
    disk.replace("/logs/t-0/a.log", b"new")
    assert device.refusals == 1
    if change.startswith("rename"):
        assert (region.intact, region.read(0, 3)) == (True, b"old")
    else:
        assert not region.intact


def test_response_never_reads_the_file_that_was_renamed_over_its_own(device: SimDisk) -> None:
    disk = device.mount()
    region = closed_file_with_region(disk)
    disk.replace("/logs/t-0/a.log.swap", b"new")
    disk.rename("/logs/t-0/a.log.swap", "/logs/t-0/a.log")
    assert not region.intact


async def test_directory_is_removed_while_a_response_reads_from_it(device: SimDisk) -> None:
    disk = device.mount()
    region = closed_file_with_region(disk)
    await disk.remove(["/logs/t-0"])
    assert (disk.listdir("/logs"), region.intact) == ([], False)


async def test_rename_waits_for_a_running_flush(device: SimDisk) -> None:
    disk, device.flush_s = device.mount(), 3_600
    disk.replace("/logs/t-0/index", b"entries")
    flush = asyncio.ensure_future(disk.sync_paths(["/logs/t-0/index"]))
    for _ in range(3):
        await asyncio.sleep(0)
    disk.rename("/logs/t-0", "/logs/t-0.1-delete")
    await flush
    assert (device.refusals, disk.listdir("/logs")) == (1, ["t-0.1-delete"])


def test_logs_are_deleted_compacted_and_moved_during_reads() -> None:
    outcome = run_files(0, topology="3")
    assert outcome.violations == []
    assert set(BRANCHES) <= outcome.reached.keys()
