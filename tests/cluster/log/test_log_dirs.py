"""Tests a broker with several log directories: replica placement and directory failures.

A test causes an I/O error by creating a directory with the name of a checkpoint's temporary file.
That needs neither root nor a mock, and also works for Apache Kafka.
"""

import os
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker, new_id
from harness.protocol.peer import Peer, Topic, batch_of, records_of
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirTopic,
)
from minikafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

NO_LEADER = -1
NAMES = ("one", "two", "three")


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[RunningBroker]:
    """A broker with three log directories. The metadata log is in `one`."""
    settings = {
        "log.dirs": ",".join(str(tmp_path / name) for name in NAMES),
        "replica.high.watermark.checkpoint.interval.ms": "200",
        "broker.session.timeout.ms": "2000",
        "broker.heartbeat.interval.ms": "500",
    }
    broker = RunningBroker(tmp_path, settings)
    broker.log_dir = tmp_path / "one"
    with broker:
        yield broker


def partitions_in(broker: RunningBroker, name: str, topic: Topic) -> list[int]:
    found = (broker.directory / name).glob(f"{topic.name}-*")
    return sorted(int(path.name.rsplit("-", 1)[1]) for path in found)


def fail(broker: RunningBroker, name: str) -> None:
    temporary = broker.directory / name / "replication-offset-checkpoint.tmp"
    # The name is taken while the broker is writing a checkpoint.
    wait_until(temporary.mkdir, lambda _: True, tolerate=FileExistsError)


def described(peer: Peer, topic: Topic) -> dict[int, Any]:
    request = MetadataRequest(topics=[MetadataRequestTopic(name=topic.name)])
    (answer,) = peer.call(request, 9).topics
    return {partition.partition_index: partition for partition in answer.partitions}


def led(peer: Peer, topic: Topic) -> list[int]:
    return sorted(
        index
        for index, partition in described(peer, topic).items()
        if partition.leader_id != NO_LEADER
    )


def test_new_partitions_go_to_the_directory_with_the_fewest(
    broker: RunningBroker, peer: Peer
) -> None:
    first = Topic.create(peer, "first", 9)
    assert [len(partitions_in(broker, name, first)) for name in NAMES] == [3, 3, 3]
    for number in range(6):
        Topic.create(peer, f"single-{number}")
    counts = Counter(
        path.parent.name for name in NAMES for path in (broker.directory / name).glob("single-*-0")
    )
    assert counts == dict.fromkeys(NAMES, 2)
    answer = peer.call(DescribeLogDirsRequest(topics=None), 4)
    assert {Path(result.log_dir).name: result.error_code for result in answer.results} == (
        dict.fromkeys(NAMES, ErrorCode.NONE)
    )


def test_a_directory_that_fails_takes_its_partitions_offline(
    broker: RunningBroker, peer: Peer
) -> None:
    topic = Topic.create(peer, "spread", 6)
    lost = partitions_in(broker, "two", topic)
    kept = sorted(set(range(6)) - set(lost))
    assert len(lost) == 2
    for index in range(6):
        assert topic.produce(batch_of(b"before"), partition=index).error_code == ErrorCode.NONE
    fail(broker, "two")
    wait_until(lambda: led(peer, topic) == kept)
    for index, partition in described(peer, topic).items():
        if index in lost:
            assert partition.error_code == ErrorCode.LEADER_NOT_AVAILABLE
            assert (partition.isr_nodes, partition.offline_replicas) == ([], [0])
        else:
            assert partition.error_code == ErrorCode.NONE
            assert (partition.isr_nodes, partition.offline_replicas) == ([0], [])
    for index in lost:
        assert (
            topic.produce(batch_of(b"after"), partition=index).error_code
            == ErrorCode.KAFKA_STORAGE_ERROR
        )
        assert topic.fetch(0, partition=index).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    for index in kept:
        assert topic.produce(batch_of(b"after"), partition=index).base_offset == 1
        values = [record.value for record in records_of(topic.fetch(0, partition=index).records)]
        assert values == [b"before", b"after"]
    answer = peer.call(DescribeLogDirsRequest(topics=None), 4)
    assert {Path(result.log_dir).name: result.error_code for result in answer.results} == {
        "one": ErrorCode.NONE,
        "two": ErrorCode.KAFKA_STORAGE_ERROR,
        "three": ErrorCode.NONE,
    }
    # New partitions go to the remaining directories.
    later = Topic.create(peer, "later", 4)
    assert [len(partitions_in(broker, name, later)) for name in NAMES] == [2, 0, 2]

    broker.kill()
    (broker.directory / "two" / "replication-offset-checkpoint.tmp").rmdir()
    broker.start()
    with Peer(broker.host, broker.port) as again:
        topic.peer = again
        wait_until(lambda: led(again, topic) == list(range(6)))
        for index in lost:
            answer = fetch_when_served(topic, 0, partition=index)
            assert [record.value for record in records_of(answer.records)] == [b"before"]


def fetch_when_served(topic: Topic, offset: int, partition: int = 0) -> Any:
    return wait_until(
        lambda: topic.fetch(offset, partition=partition),
        lambda answer: answer.error_code != ErrorCode.NOT_LEADER_OR_FOLLOWER,
    )


def test_broker_exits_when_the_metadata_log_directory_fails(
    broker: RunningBroker, peer: Peer
) -> None:
    Topic.create(peer, "spread", 6)
    fail(broker, "one")
    assert peer.is_closed()
    assert broker.process is not None
    assert broker.process.wait(TIMEOUT_S) == 1


@pytest.mark.slow
@pytest.mark.parametrize("left", ["empty mount point", "nothing"])
def test_partitions_of_an_unmounted_disk_are_offline_until_it_returns(
    broker: RunningBroker, peer: Peer, left: str
) -> None:
    topic = Topic.create(peer, "spread", 6)
    lost = partitions_in(broker, "two", topic)
    for index in range(6):
        assert topic.produce(batch_of(b"before"), partition=index).error_code == ErrorCode.NONE
    broker.stop()
    mounted, disk = broker.directory / "two", broker.directory / "disk"
    mounted.rename(disk)
    for start in range(2):
        if left != "nothing":
            mounted.mkdir(exist_ok=True)
        broker.start()
        with Peer(broker.host, broker.port) as again:
            wait_until(lambda: led(again, topic) == sorted(set(range(6)) - set(lost)))
            later = Topic.create(again, f"later-{start}", 4)
            assert partitions_in(broker, "two", later) == []
            for index in range(4):
                assert later.produce(batch_of(b"new"), partition=index).error_code == ErrorCode.NONE
        broker.stop()
        assert not mounted.exists() or not list(mounted.iterdir())
    if mounted.exists():
        mounted.rmdir()
    disk.rename(mounted)
    broker.start()
    with Peer(broker.host, broker.port) as again:
        topic.peer = later.peer = again
        wait_until(lambda: led(again, topic) == list(range(6)))
        for index in range(6):
            answer = fetch_when_served(topic, 0, partition=index)
            assert [record.value for record in records_of(answer.records)] == [b"before"]
        for index in range(4):
            answer = fetch_when_served(later, 0, partition=index)
            assert [record.value for record in records_of(answer.records)] == [b"new"]


def described_in(peer: Peer, topic: Topic) -> list[tuple[str, bool]]:
    """Return the directory and the future flag of each replica of the topic's first partition."""
    return replicas_in(peer.call(DescribeLogDirsRequest(topics=None), 4), topic)


def replicas_in(answer: Any, topic: Topic) -> list[tuple[str, bool]]:
    return [
        (Path(result.log_dir).name, partition.is_future_key)
        for result in answer.results
        for found in result.topics
        for partition in found.partitions
        if (found.name, partition.partition_index) == (topic.name, 0)
    ]


def test_a_replica_moves_while_it_is_written_to(broker: RunningBroker, peer: Peer) -> None:
    topic = Topic.create(peer, "moving")
    ((home, _),) = described_in(peer, topic)
    target = next(name for name in NAMES if name != home)
    payload = b"x" * 200_000
    for _ in range(50):
        assert topic.produce(batch_of(payload)).error_code == ErrorCode.NONE
    wanted = AlterReplicaLogDirTopic(name="moving", partitions=[0])
    path = str(broker.directory / target)
    request = AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDir(path=path, topics=[wanted])])
    # The broker must read these requests together, or the move could finish between them.
    os.kill(broker.pid, signal.SIGSTOP)
    peer.send(request, 2)
    peer.send(DescribeLogDirsRequest(topics=None), 4)
    peer.send(topic.produce_request({0: batch_of(b"meanwhile")}), 12)
    os.kill(broker.pid, signal.SIGCONT)
    assert peer.receive().results[0].partitions[0].error_code == ErrorCode.NONE
    assert (target, True) in replicas_in(peer.receive(), topic)
    assert peer.receive().responses[0].partition_responses[0].base_offset == 50
    written = 51

    def write_and_describe() -> list[tuple[str, bool]]:
        nonlocal written
        assert topic.produce(batch_of(b"meanwhile")).base_offset == written
        written += 1
        return described_in(peer, topic)

    wait_until(write_and_describe, lambda replicas: replicas == [(target, False)], interval_s=0)
    assert partitions_in(broker, target, topic) == [0]
    broker.kill()
    broker.start()
    with Peer(broker.host, broker.port) as again:
        topic.peer = again
        answer = fetch_when_served(topic, written - 1)
        assert [record.value for record in records_of(answer.records)] == [b"meanwhile"]
        assert described_in(again, topic) == [(target, False)]


def test_a_cordoned_directory_gets_no_new_replicas(broker: RunningBroker, peer: Peer) -> None:
    cordon(peer, str(broker.directory / "two"))
    wait_until(lambda: cordoned(peer) == ["two"])
    topic = Topic.create(peer, "elsewhere", 6)
    assert [len(partitions_in(broker, name, topic)) for name in NAMES] == [3, 0, 3]
    broker.stop()
    broker.start()
    with Peer(broker.host, broker.port) as again:
        wait_until(lambda: cordoned(again) == ["two"])
        cordon(again, "")
        wait_until(lambda: cordoned(again) == [])
        topic = Topic.create(again, "everywhere", 6)
        assert len(partitions_in(broker, "two", topic)) == 4, "it has the fewest"


def cordon(peer: Peer, paths: str) -> None:
    config = AlterableConfig(name="cordoned.log.dirs", config_operation=0, value=paths)
    resource = AlterConfigsResource(resource_type=4, resource_name="0", configs=[config])
    (answer,) = peer.call(IncrementalAlterConfigsRequest(resources=[resource]), 1).responses
    assert answer.error_code == ErrorCode.NONE, answer


def cordoned(peer: Peer) -> list[str]:
    answer = peer.call(DescribeLogDirsRequest(topics=None), 5)
    return [Path(result.log_dir).name for result in answer.results if result.is_cordoned]


def test_a_directory_that_cannot_be_read_is_offline_from_the_start(
    broker: RunningBroker, peer: Peer
) -> None:
    topic = Topic.create(peer, "spread", 6)
    lost = partitions_in(broker, "three", topic)
    for index in range(6):
        assert topic.produce(batch_of(b"before"), partition=index).error_code == ErrorCode.NONE
    broker.stop()
    meta = broker.directory / "three" / "meta.properties"
    meta.rename(meta.with_name("kept"))
    meta.mkdir()
    broker.start()
    with Peer(broker.host, broker.port) as again:
        wait_until(lambda: led(again, topic) == sorted(set(range(6)) - set(lost)))
        topic.peer = again
        for index in lost:
            answer = topic.produce(batch_of(b"after"), partition=index)
            assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    broker.stop()
    meta.rmdir()
    meta.with_name("kept").rename(meta)
    broker.start()
    with Peer(broker.host, broker.port) as again:
        topic.peer = again
        wait_until(lambda: led(again, topic) == list(range(6)))
        for index in lost:
            answer = fetch_when_served(topic, 0, partition=index)
            assert [record.value for record in records_of(answer.records)] == [b"before"]


def test_relative_directories_are_named_by_their_absolute_paths(tmp_path: Path) -> None:
    with (
        RunningBroker(tmp_path, {"log.dirs": "one,two/"}, packages=tmp_path) as node,
        Peer(node.host, node.port) as peer,
    ):
        topic = Topic.create(peer, "moved", 2)
        paths = [each.log_dir for each in peer.call(DescribeLogDirsRequest(topics=None), 4).results]
        assert sorted(paths) == [str(tmp_path.resolve() / name) for name in ("one", "two")]
        wanted = [AlterReplicaLogDirTopic(name=topic.name, partitions=[0, 1])]
        peer.call(
            AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDir(path=max(paths), topics=wanted)]), 2
        )
        wait_until(lambda: partitions_in(node, "two", topic) == [0, 1], tolerate=ValueError)
        wanted[0].name = "later"  # A directory can be chosen before the topic exists.
        peer.call(
            AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDir(path=max(paths), topics=wanted)]), 2
        )
        assert partitions_in(node, "two", Topic.create(peer, "later", 2)) == [0, 1]


def test_failed_directory_stops_a_broker_at_an_old_metadata_version(tmp_path: Path) -> None:
    settings = {
        "log.dirs": f"{tmp_path / 'one'},{tmp_path / 'two'}",
        "replica.high.watermark.checkpoint.interval.ms": "200",
    }
    node = RunningBroker(tmp_path, settings)
    options = [f"--cluster-id={new_id()}", "-c", node.properties_file, "--release-version=3.3"]
    subprocess.run([sys.executable, "-m", "minikafka", "storage", "format", *options], check=True)
    with node, Peer(node.host, node.port) as peer:
        topic = Topic.create(peer, "spread", 2)
        (index,) = partitions_in(node, "two", topic)
        fail(node, "two")
        with suppress(OSError):  # The broker may have noticed the failure already.
            topic.produce(batch_of(b"x"), partition=index)
        assert node.process.wait(TIMEOUT_S) == 1
        assert "two: the directory has failed" in node.output_tail()
