"""The memory limit is found in each layout of control groups, which file trees stand in for."""

import os

import pytest

from minikafka.runtime.memory_limit import control_group_limits, memory_limit
from minikafka.runtime.system import physical_memory_bytes

V1, V2 = "sys/fs/cgroup/memory", "sys/fs/cgroup"
UNLIMITED = "9223372036854771712"


def v1_mount(top="/", at=f"/{V1}", controllers="memory"):
    return f"40 36 0:36 {top} {at} rw,relatime shared:9 - cgroup cgroup rw,{controllers}\n"


def v2_mount(top="/", at=f"/{V2}"):
    return f"46 36 0:42 {top} {at} rw - cgroup2 cgroup2 rw,nsdelegate\n"


LAYOUTS = {
    "systemd unit in a limited slice": (
        "0::/a.slice/b.service",
        v2_mount(),
        {f"{V2}/a.slice/memory.max": 500, f"{V2}/a.slice/b.service/memory.max": "max"},
    ),
    "throttled below its hard limit": (
        "0::/a",
        v2_mount(),
        {f"{V2}/a/memory.high": 500, f"{V2}/a/memory.max": 900, f"{V2}/b/memory.max": 1},
    ),
    "container with a namespace": ("0::/", v2_mount(), {f"{V2}/memory.max": 500}),
    "namespace with the host's mount": (
        "0::/",
        v2_mount("/../.."),
        {
            f"{V2}/a/memory.max": 500,
            f"{V2}/a/b/cgroup.procs": os.getpid(),
            f"{V2}/a/c/cgroup.procs": 0,
            f"{V2}/a/c/memory.max": 1,
        },
    ),
    "unusual mount point and names": (
        "0::/a\\x2db:c",
        v2_mount("/a\\134x2db:c", "/my\\040groups") + v2_mount("/other"),
        {"my groups/memory.max": 500, f"{V2}/memory.max": 1},
    ),
    "version 1 beside version 2": (
        "5:cpu:/c\n4:blkio,memory:/a/b\n0::/",
        v1_mount(at="/cpu", controllers="cpu")
        + v1_mount(controllers="blkio,memory")
        + v2_mount(at="/unified"),
        {
            f"{V1}/a/memory.limit_in_bytes": 500,
            f"{V1}/a/b/memory.limit_in_bytes": UNLIMITED,
            f"{V1}/c/memory.limit_in_bytes": 1,
        },
    ),
    "version 1 container without a namespace": (
        "4:memory:/docker/1f",
        v1_mount("/docker/1f"),
        {f"{V1}/memory.limit_in_bytes": 500},
    ),
    "version 1 container with a hidden ancestor": (
        "4:memory:/",
        v1_mount(),
        {
            f"{V1}/memory.limit_in_bytes": UNLIMITED,
            f"{V1}/memory.stat": "rss 7\nhierarchical_memory_limit 500",
        },
    ),
    "LXC container": ("0::/", v2_mount(), {"proc/meminfo": "MemTotal:       1 kB\nMemFree: 0 kB"}),
}


def plant(root, groups, mounts, files):
    for path, text in {"proc/self/cgroup": groups, "proc/self/mountinfo": mounts, **files}.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_bytes(f"{text}\n".encode())


@pytest.mark.skipif(os.name == "nt", reason="The names in these layouts are not valid there.")
@pytest.mark.parametrize("name", LAYOUTS)
def test_smallest_limit_is_found_with_its_file(tmp_path, name):
    plant(tmp_path, *LAYOUTS[name])
    size_bytes, source = memory_limit(tmp_path)
    if name == "LXC container":
        assert (size_bytes, source) == (1024, "physical memory")
    else:
        assert size_bytes == 500
        assert "500" in (tmp_path / source).read_text()


@pytest.mark.parametrize(
    "layout",
    [
        ("4:memory:/", v1_mount(), {f"{V1}/memory.limit_in_bytes": UNLIMITED}),
        ("0::/../other", v2_mount(), {f"{V2}/memory.max": 1}),
        ("0::/", "", {f"{V2}/memory.max": 1}),
        ("nonsense", "nonsense - \n - cgroup", {}),
    ],
)
def test_group_that_is_unlimited_or_not_visible_has_no_limit(tmp_path, layout):
    plant(tmp_path, *layout)
    assert not list(control_group_limits(tmp_path))


def test_physical_memory_applies_on_a_system_without_control_groups(tmp_path):
    assert memory_limit(tmp_path) == (physical_memory_bytes(), "physical memory")
    assert 1 << 26 < physical_memory_bytes() < 1 << 48
