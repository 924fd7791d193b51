"""The watchdog finds the devices below file systems that report an anonymous one."""

import sys
from pathlib import Path

import pytest

from minikafka.runtime.disk.block_devices import devices_of

MOUNTS = r"""1 0 0:30 / / rw - overlay overlay rw,upperdir=/host/only,workdir=/w
2 1 8:1 / /my\040disk rw shared:1 - ext4 /dev/sda1 rw
3 1 0:31 / /layered rw - overlay overlay rw,upperdir=/my\040disk/upper,workdir=/w
4 1 0:32 / /pool rw - btrfs /dev/sdb rw
5 4 0:33 / /pool/remote rw - nfs host:/export rw
"""
FOLDERS = """dev/block/8:1 block/sda block/sdb fs/btrfs/one/devices/sdb fs/btrfs/one/devices/sdc
    fs/btrfs/two/devices/sdd"""


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
@pytest.mark.parametrize(
    ("directory", "expected"),
    [
        ("/my disk", ["8:1"]),
        ("/layered/data", ["8:1"]),
        ("/pool/data", ["sdb", "sdc"]),
        ("/pool/remote/data", []),
        ("/pool2", ["sda", "sdb"]),
    ],
)
def test_devices_of_a_directory(tmp_path, directory, expected):
    for folder in FOLDERS.split():
        (tmp_path / "sys" / folder).mkdir(parents=True)
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "proc/self/mountinfo").write_text(MOUNTS)
    assert [Path(each).name for each in devices_of(directory, str(tmp_path))] == expected
