"""Nodes below a mount point that /etc/fstab lists, with and without their disks."""

from pathlib import Path

import pytest
from harness.brokers.broker import BrokerDied, Software, new_id
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.hosts.fstab import with_fstab

from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka_client import Producer

pytestmark = pytest.mark.own_broker


def list_mount(node: Node, *mounts: str) -> Path:
    """Make the node's log directory a mount point of its fstab, and return that file."""
    node.log_dir.mkdir(parents=True, exist_ok=True)
    (fstab := node.directory / "fstab").write_text(f"LABEL=data {node.log_dir} ext4 nofail 0 2\n")
    node.launcher = with_fstab(fstab, *mounts)
    return fstab


def assert_refused(node: Node) -> None:
    with pytest.raises(BrokerDied, match=f"lists the mount point {node.log_dir}, but nothing"):
        node.start()
    node.kill()
    assert not any(node.log_dir.iterdir())


async def write(node: Node) -> int:
    async with Producer(node.bootstrap) as producer:
        return (await producer.send("orders", b"x")).offset


@pytest.fixture
def node(tmp_path: Path):
    node = Node(tmp_path / "node", Software.MINIKAFKA, 1, "127.0.0.1")
    yield node
    node.kill()


async def test_a_crashed_node_waits_for_its_disk(node, tmp_path):
    (disk := tmp_path / "disk").mkdir()
    mount = f"--bind {disk} {node.log_dir}"
    list_mount(node, mount)
    node.start()
    assert await write(node) == 0
    node.kill()
    assert (disk / JOURNAL_FOLDER).exists()
    list_mount(node)
    assert_refused(node)
    list_mount(node, mount)
    node.start()
    assert await write(node) == 1


@pytest.mark.slow
@pytest.mark.parametrize("remedy", ["entry", "directory", "format", "setting"])
async def test_a_false_entry_stops_only_the_first_start(node, tmp_path, remedy):
    fstab = list_mount(node)
    entry = fstab.read_text()
    assert_refused(node)
    if remedy == "entry":
        fstab.write_text("")
    elif remedy == "directory":
        node.configure({"log.dirs": str(tmp_path / "elsewhere")})
    elif remedy == "format":
        node.format_for(new_id(), None)
    else:
        node.configure({"minikafka.cluster.creation.enable": "true"})
    node.start()
    assert await write(node) == 0
    node.kill()
    fstab.write_text(entry)
    if remedy == "setting":
        node.configure({})
    node.start()
    assert await write(node) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "said"), [("ro", "is read-only"), ("size=4k", "No space left on device")]
)
def test_a_mounted_disk_that_takes_no_writes_is_not_called_missing(node, options, said):
    list_mount(node, f"-t tmpfs -o {options} none {node.log_dir}")
    with pytest.raises(BrokerDied, match=said) as refusal:
        node.start()
    assert "fstab" not in str(refusal.value).replace(str(node.directory), "")


@pytest.mark.slow
def test_voters_that_all_lack_their_disks_create_no_cluster(tmp_path):
    cluster = RunningCluster(tmp_path, software=Software.MINIKAFKA)
    try:
        for node in cluster.nodes:
            list_mount(node)
            node.spawn()
        for node in cluster.nodes:
            assert node.process.wait(60) == 1
            assert f"lists the mount point {node.log_dir}," in node.output_tail()
            assert not any(node.log_dir.iterdir())
            node.kill()
        cluster.format()  # The entries were false.
        cluster.start()
        cluster.create_topic("orders")
    finally:
        cluster.kill()
