"""Tests the doctor's checks of a local node: directories, voters and open files."""

import asyncio
import os
import resource
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.brokers.broker import BrokerDied, RunningBroker, free_port, new_id
from harness.hosts.small_disk import small_disk
from harness.tools.examinations import codes, examine_at_home, found, until_found

from minikafka.doctor.observing.host import User, confirmed_space
from minikafka.records.builder import build_batch
from minikafka.runtime.disk_space import DiskSpace
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.text.cluster_ids import BACKSLASH_ADVICE
from minikafka_client import Admin, NewTopic, Producer

pytestmark = pytest.mark.own_broker


@pytest.fixture(scope="module")
def used(tmp_path_factory: pytest.TempPathFactory) -> RunningBroker:
    """Return a node that has run once and is now stopped."""
    with RunningBroker(tmp_path_factory.mktemp("used")) as node:
        node.stop()
    return node


@pytest.fixture
def node(used: RunningBroker, tmp_path: Path) -> Iterator[RunningBroker]:
    """Yield a node that has a copy of the stopped node's data."""
    copy = RunningBroker(tmp_path)
    subprocess.run(["cp", "-a", used.log_dir, copy.log_dir], check=True)
    yield copy
    copy.kill()


def state_of(directory: Path) -> dict[Path, tuple[int, int]]:
    return {each: (each.stat().st_mtime_ns, each.stat().st_size) for each in directory.rglob("*")}


async def test_stopped_node_is_reported_and_its_files_are_unchanged(node: RunningBroker) -> None:
    before = state_of(node.directory)
    assert codes(await examine_at_home(node)) == ["not-running"]
    assert state_of(node.directory) == before


async def test_unrelated_problem_does_not_hide_that_a_node_is_stopped(node: RunningBroker) -> None:
    (node.log_dir / f"orders-0.{0:032}-stray").mkdir()
    assert codes(await examine_at_home(node)) == ["stray-directories", "not-running"]


async def test_journal_of_a_killed_node_is_explained(node: RunningBroker) -> None:
    node.start()
    async with Producer(node.bootstrap) as producer:
        await producer.send("orders", b"last")
    assert "journal-left" not in [each.code for each in (await examine_at_home(node)).notes]
    node.kill()
    report = await examine_at_home(node)
    assert codes(report) == ["not-running"]
    assert found(report, "journal-left").subjects == (str(node.log_dir / JOURNAL_FOLDER),)


async def test_journal_of_a_later_release_must_stay(node: RunningBroker) -> None:
    (node.log_dir / JOURNAL_FOLDER.replace("0.15", "9.0")).mkdir()
    finding = found(await examine_at_home(node), "file-damaged")
    assert finding.remedy.startswith("Do not move it")
    assert "move it out" not in str(finding)
    with pytest.raises(BrokerDied, match="start the release that its name gives"):
        node.start()


async def test_lasting_data_in_a_temporary_folder_is_only_noted(
    node: RunningBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(node.directory))
    assert found(await examine_at_home(node), "temporary-directory").is_note
    for path in (node.directory / "minikafka-a1b2c3d4/broker-1", "/tmpfiles/data"):
        report = await examine_at_home(node, overrides=[f"log.dirs={path}"])
        assert "temporary-directory" not in [each.code for each in report.notes]


async def test_remedy_for_a_lost_meta_properties_writes_that_file(node: RunningBroker) -> None:
    (node.log_dir / "meta.properties").unlink()
    (node.log_dir / ".snapshot").mkdir()
    cluster_id = "100%\\'="
    remedy = found(await examine_at_home(node, cluster_id=cluster_id), "metadata-missing").remedy
    await asyncio.to_thread(subprocess.run, ["sh", "-c", remedy.split("`")[1]], check=True)
    assert codes(await examine_at_home(node, cluster_id=cluster_id)) == ["not-running"]


async def test_volume_of_another_cluster_or_node_is_reported(
    node: RunningBroker, shared_broker: RunningBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert codes(await examine_at_home(node, cluster_id=new_id())) == ["another-cluster"]
    two_disks = [f"log.dirs={node.log_dir},{shared_broker.log_dir}"]
    assert "another-cluster" in codes(await examine_at_home(node, overrides=two_disks))
    renamed = ["node.id=7", f"controller.quorum.voters=7@127.0.0.1:{node.controller_port}"]
    assert codes(await examine_at_home(node, overrides=renamed))[0] == "another-node"
    joining = [
        "process.roles=broker",
        f"listeners=PLAINTEXT://{node.bootstrap}",
        "controller.quorum.voters=",
        f"controller.quorum.bootstrap.servers=127.0.0.1:{shared_broker.controller_port}",
    ]
    assert codes(await examine_at_home(node, overrides=joining))[0] == "another-cluster"
    monkeypatch.setenv("CLUSTER_ID", new_id())
    assert codes(await examine_at_home(node)) == ["another-cluster"]


async def test_ids_that_differ_in_backslashes_get_only_that_advice(
    node: RunningBroker, shared_broker: RunningBroker
) -> None:
    async with Admin(shared_broker.bootstrap) as admin:
        theirs = (await admin.describe_cluster()).cluster_id
    with (node.log_dir / "meta.properties").open("a") as meta:
        meta.write(f"cluster.id={theirs}\\\\\n")
    for given in f"{theirs}\\", f"{theirs}\\\\":
        assert codes(await examine_at_home(node, cluster_id=given)) == ["not-running"]
    # A node can leave this file when the other nodes refuse its id.
    (node.log_dir / "__cluster_metadata-0/metadata-conflict").write_text("Move the data away.")
    joining = [
        "process.roles=broker",
        f"listeners=PLAINTEXT://{node.bootstrap}",
        "controller.quorum.voters=",
        f"controller.quorum.bootstrap.servers=127.0.0.1:{shared_broker.controller_port}",
    ]
    for start in {"cluster_id": theirs}, {"overrides": joining}:
        report = await examine_at_home(node, **start)
        assert [each.remedy for each in report.findings] == [BACKSLASH_ADVICE]


async def test_data_owned_by_another_user_is_reported(node: RunningBroker) -> None:
    report = await examine_at_home(node, user=User.of(os.geteuid() + 4321))
    assert codes(report) == ["not-writable"]


async def test_single_file_owned_by_root_is_reported(node: RunningBroker, tmp_path: Path) -> None:
    """The node was once started with sudo, which left a file that root owns."""
    if os.geteuid():
        pytest.skip("only root can change the owner of a file")
    for path in (node.log_dir, *node.log_dir.rglob("*")):
        os.chown(path, 4321, 4321)
    segment = next(node.log_dir.glob("*/*.log"))
    os.chown(segment, 0, 0)
    assert str(segment) in found(await examine_at_home(node), "not-writable").subjects


async def test_full_disk_and_read_only_disk_are_reported(tmp_path: Path) -> None:
    node = RunningBroker(tmp_path)
    with small_disk(node.log_dir, 1 << 20) as disk:
        disk.fill(leave_bytes=8192)
        assert codes(await examine_at_home(node)) == ["disk-full"]
        subprocess.run(["mount", "-o", "remount,ro", node.log_dir], check=True)  # noqa: ASYNC221 -- it is quick
        assert codes(await examine_at_home(node))[0] == "read-only"


def test_lack_of_inodes_is_ignored_if_a_trial_write_succeeds(tmp_path: Path) -> None:
    no_inodes = DiskSpace(1 << 30, 1 << 30, 0, 500)
    assert confirmed_space(no_inodes, tmp_path).total_inodes == 0
    assert list(tmp_path.iterdir()) == []


async def test_real_lack_of_inodes_is_reported(tmp_path: Path) -> None:
    node = RunningBroker(tmp_path)
    with small_disk(node.log_dir, 64 << 20):
        subprocess.run(["mount", "-o", "remount,nr_inodes=8", node.log_dir], check=True)  # noqa: ASYNC221 -- it is quick
        for number in range(os.statvfs(node.log_dir).f_favail):
            (node.log_dir / f"filler-{number}").touch()
        assert "0 of its 8 inodes" in found(await examine_at_home(node), "disk-full").problem


async def test_stray_partition_directory_is_reported(node: RunningBroker, tmp_path: Path) -> None:
    with RunningBroker(tmp_path / "other") as other:
        async with Admin(other.bootstrap) as admin:
            await admin.create_topic(NewTopic("orders", 1))
        other.stop()
    (other.log_dir / "orders-0").rename(node.log_dir / "orders-0")
    node.start()
    report = await until_found(lambda: examine_at_home(node), "stray-directories")
    assert "orders-0." in report.summary


async def test_new_log_that_has_lost_its_topic_id_is_blamed_on_a_power_failure(
    node: RunningBroker,
) -> None:
    node.start()
    with node.connect() as wire:
        wire.create_topic("orders", 2)
    node.kill()
    (node.log_dir / "orders-0/partition.metadata").write_bytes(b"")
    (node.log_dir / f"orders-0/{0:020}.log").write_bytes(build_batch([(0, None, b"first", ())]))
    node.start()
    report = await until_found(lambda: examine_at_home(node), "stray-directories")
    assert "a power failure" in found(report, "stray-directories").remedy


async def test_unreachable_voters_are_reported(
    node: RunningBroker, shared_broker: RunningBroker
) -> None:
    """Two voters are added to a node with data. One is down, and one has the wrong port."""
    down = f"127.0.0.1:{free_port()}"
    voters = f"0@127.0.0.1:{node.controller_port},1@{down},2@{shared_broker.bootstrap}"
    report = await examine_at_home(node, overrides=[f"controller.quorum.voters={voters}"])
    assert codes(report) == ["voters-changed", "no-majority"]
    assert found(report, "no-majority").subjects == (down, shared_broker.bootstrap)
    assert "a broker's listener, not a controller's" in found(report, "no-majority").problem


async def test_node_waiting_for_a_majority_is_reported(tmp_path: Path) -> None:
    node, down = RunningBroker(tmp_path), f"127.0.0.1:{free_port()}"
    voters = f"0@127.0.0.1:{node.controller_port},1@{down},2@kafka..invalid:{free_port()}"
    node.configure({"controller.quorum.voters": voters})
    node.format()
    node.spawn()
    with ExitStack() as stack:
        stack.callback(node.kill)
        report = await until_found(lambda: examine_at_home(node, 1), "no-majority")
    assert f"voter 1 at {down} is unavailable because nothing is listening" in report.summary
    assert "cannot be resolved" in report.summary


async def test_low_file_limit_and_leaked_connections_are_reported(
    own_broker: RunningBroker,
) -> None:
    if not hasattr(resource, "prlimit"):
        pytest.skip("the doctor inspects processes only on Linux")
    assert not (await examine_at_home(own_broker)).findings
    resource.prlimit(own_broker.pid, resource.RLIMIT_NOFILE, (1024, 1024))
    assert "limit of open files is 1024" in (await examine_at_home(own_broker)).summary
    with ExitStack() as stack:
        for _ in range(530):
            stack.enter_context(socket.create_connection((own_broker.host, own_broker.port)))
        with own_broker.connect() as last:
            last.api_versions()  # The earlier connections have now been accepted.
        finding = found(await examine_at_home(own_broker), "open-files")
    assert "of them are connections" in finding.problem
    assert "max.connections.per.ip" in finding.remedy
