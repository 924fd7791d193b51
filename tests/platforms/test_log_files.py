"""A broker keeps its log directory online under the file rules of the current system."""

import json
import re
import socket
import zlib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import NOW_MS, Peer, Topic, batch_of, fetch_request, records_of
from harness.waiting import TIMEOUT_S, wait_until
from platforms.programs import Start, line_of

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.records.builder import build_batch

TOPIC_RESOURCE = 2
LARGE_VALUE = bytes(range(256)) * 3000
WRITTEN_ON_LINUX = {
    "log-start-offset-checkpoint": 0xCB0B7208,
    "recovery-point-offset-checkpoint": 0xD2181910,
    "replication-offset-checkpoint": 0x28B09947,
    "t-0/.segments-0-2": 0,
    "t-0/00000000000000000000.index": 0xE354E73B,
    "t-0/00000000000000000000.log": 0x9A0D7E63,
    "t-0/00000000000000000000.timeindex": 0xE0238B92,
    "t-0/00000000000000000003.index": 0xE6DAE85B,
    "t-0/00000000000000000003.log": 0x85521633,
    "t-0/00000000000000000003.snapshot": 0x177FB295,
    "t-0/00000000000000000003.timeindex": 0xB3E24898,
    "t-0/00000000000000000005.snapshot": 0x58153B50,
    "t-0/leader-epoch-checkpoint": 0x36FC7E5F,
}
"""The CRC-32 of each file that `test_files_are_the_same_as_on_linux` makes the broker write."""


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    delays = ["initial.task.delay", "retention.check.interval", "cleaner.backoff"]
    settings = {f"log.{name}.ms": "50" for name in [*delays, "segment.delete.delay"]}
    with RunningBroker(tmp_path_factory.mktemp("broker"), settings) as running:
        yield running


@pytest.fixture
def peer(broker: RunningBroker) -> Iterator[Peer]:
    with Peer(broker.host, broker.port) as connected:
        yield connected


def is_served(topic: Topic) -> bool:
    """Return whether a record can be written and read. The only other outcome is being offline."""
    written = topic.produce(batch_of(topic.name.encode()))
    if written.error_code == ErrorCode.KAFKA_STORAGE_ERROR:
        return False
    return records_of(topic.fetch(written.base_offset).records)[0].value == topic.name.encode()


@pytest.mark.parametrize(
    "change",
    [{}, {"retention.bytes": "1"}, {"cleanup.policy": "compact"}],
    ids=["deletion", "retention", "compaction"],
)
def test_segments_are_removed_while_a_consumer_has_stalled(
    broker: RunningBroker, peer: Peer, change: dict[str, str], request: pytest.FixtureRequest
) -> None:
    topic = Topic.create(peer, request.node.callspec.id, 1, {"segment.bytes": str(16 << 20)})
    for _ in range(22):  # The last batch starts the second segment.
        topic.produce(build_batch([(NOW_MS, b"key", LARGE_VALUE, [])]))

    def stored_bytes() -> int:
        return sum(each.stat().st_size for each in broker.log_dir.glob(f"{topic.name}-0*/*.log*"))

    with Peer(broker.host, broker.port) as stalled:
        stalled.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        stalled.send(fetch_request(topic.fetch_topic({0: 0}, partition_max_bytes=16 << 20)), 12)
        stalled.socket.recv(1, socket.MSG_PEEK)
        if change:
            configs = [AlterableConfig(name=name, value=value) for name, value in change.items()]
            resource = AlterConfigsResource(
                resource_type=TOPIC_RESOURCE, resource_name=topic.name, configs=configs
            )
            peer.call(IncrementalAlterConfigsRequest(resources=[resource]), 1)
        else:
            peer.delete_topic(topic.name)
        wait_until(stored_bytes, lambda size: size < 3 * len(LARGE_VALUE), tolerate=OSError)
        with suppress(ConnectionError):  # Windows cannot keep the data of a file that was removed.
            records = records_of(stalled.receive().responses[0].partitions[0].records)
            assert [each.value for each in records] == [LARGE_VALUE] * 21
    assert is_served(Topic.create(peer, f"after-{topic.name}"))
    assert "ERROR" not in broker.output_tail()


def test_only_a_topic_with_an_impossible_name_is_offline(tmp_path: Path) -> None:
    possible, doubtful = ["case", "con", "t" * 249], ["Case", "con.x", "nul.x", "aux.a"]
    settings = {"log.segment.delete.delay.ms": "0"}
    with RunningBroker(tmp_path, settings) as broker, Peer(broker.host, broker.port) as peer:
        topics = [Topic.create(peer, name) for name in possible]
        sizes = {"num_partitions": 1, "replication_factor": 1}
        wanted = [CreatableTopic(name=name, **sizes) for name in doubtful]
        peer.call(CreateTopicsRequest(topics=wanted, timeout_ms=60_000), 7)
        topics.append(Topic.create(peer, "later"))
        assert all(map(is_served, topics))
        served = [name for name in doubtful if is_served(Topic(peer, name))]
        directories = {each.name for each in broker.log_dir.iterdir()}
        assert served == [name for name in doubtful if f"{name}-0" in directories]
    with RunningBroker(tmp_path, settings) as broker, Peer(broker.host, broker.port) as peer:
        for name in [*doubtful, possible[-1]]:
            peer.delete_topic(name)
        assert is_served(Topic.create(peer, "last"))
        kept = Topic(peer, "case")
        assert is_served(kept)
        assert [each.value for each in records_of(kept.fetch(0).records)] == [b"case"] * 2
        wait_until(lambda: not list(broker.log_dir.glob("ttt*")))


def test_files_are_the_same_as_on_linux(start: Start, tmp_path: Path) -> None:
    data = f"--override=log.dirs={tmp_path / 'data'}"
    broker = start("broker", "--dev", "--port=0", "--exit-with-stdin", data, "--override=node.id=0")
    with Peer("127.0.0.1", json.loads(line_of(broker))["port"]) as peer:
        topic = Topic.create(peer, "t", 1, {"segment.bytes": str(1 << 20), "retention.ms": "-1"})
        for number in range(5):
            header = {"producer_id": 10, "producer_epoch": 0, "base_sequence": number}
            batch = batch_of(LARGE_VALUE[:300_000] + b"\r\n\x1a", timestamp=10 + number, **header)
            assert topic.produce(batch).base_offset == number
    broker.communicate(timeout=TIMEOUT_S)
    files = {
        path.relative_to(tmp_path / "data").as_posix(): path.read_bytes()
        for pattern in ("t-0/*", "*-checkpoint")
        for path in (tmp_path / "data").glob(pattern)
    }
    assert re.fullmatch(rb"version: 0\ntopic_id: \S{22}\n?", files.pop("t-0/partition.metadata"))
    assert b"\r" not in (tmp_path / "data" / "meta.properties").read_bytes()
    assert {name: zlib.crc32(content) for name, content in files.items()} == WRITTEN_ON_LINUX
