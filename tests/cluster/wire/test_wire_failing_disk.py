"""Tests a running broker whose log directories fail.

A file size limit on the running process makes writes fail with EFBIG, without root or mocks.
"""

import resource
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker, Software, target
from harness.protocol.peer import Peer, Topic, batch_of, batch_of_size, records_of
from harness.waiting import TIMEOUT_S

from minikafka.protocol.errors import ErrorCode

LIMIT_BYTES = 300_000
BATCH_BYTES = 140_000
"""This is too large for the journal, so the write that fails is that of a segment."""

pytestmark = [
    pytest.mark.skipif(
        target() is Software.APACHE, reason="the JVM handles the file size limit differently"
    ),
    pytest.mark.skipif(sys.platform != "linux", reason="prlimit exists only on Linux"),
]


@pytest.fixture
def broker(tmp_path: Path, monkeypatch) -> Iterator[RunningBroker]:
    # Under the size limit, `make coverage` could not write the broker's data file.
    monkeypatch.delenv("COVERAGE_PROCESS_CONFIG", raising=False)
    directories = ",".join(str(tmp_path / name) for name in ("one", "two"))
    settings = {"log.dirs": directories, "metadata.log.dir": str(tmp_path / "metadata")}
    with RunningBroker(tmp_path, settings) as running:
        yield running


@pytest.fixture
def spread(broker: RunningBroker, peer: Peer) -> tuple[Topic, int, int]:
    """A topic, and two of its partitions that are in different directories."""
    while True:  # Retry in case all partitions land in one directory.
        topic = Topic.create(peer, f"spread-{uuid.uuid4()}", 8)
        found = [
            [int(path.name.rsplit("-", 1)[1]) for path in parent.glob(f"{topic.name}-*")]
            for parent in (broker.directory / "one", broker.directory / "two")
        ]
        if all(found):
            return topic, found[0][0], found[1][0]


def limit_files(broker: RunningBroker, size: int) -> None:
    resource.prlimit(broker.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))


def fill(topic: Topic, partition: int) -> int:
    """Produce until a write fails, and return the number of accepted batches."""
    batch = batch_of_size(BATCH_BYTES)
    for count in range(20):
        answer = topic.produce(batch, partition=partition, acks=1)
        if answer.error_code:
            assert answer.error_code == ErrorCode.KAFKA_STORAGE_ERROR
            assert (answer.base_offset, answer.log_start_offset) == (-1, -1)
            return count
    raise AssertionError("no write failed")


def test_other_directory_keeps_working_when_one_fails(
    broker: RunningBroker, spread: tuple[Topic, int, int]
) -> None:
    topic, failing, sound = spread
    topic.produce(batch_of(b"before"), partition=sound)
    limit_files(broker, LIMIT_BYTES)
    assert fill(topic, failing) == LIMIT_BYTES // BATCH_BYTES
    # Requests that bypass the fast path, and fetches, get the same error.
    for version, options in ((13, {"acks": -1}), (12, {"transactional_id": "t"})):
        answer = topic.produce(batch_of(b"x"), version, partition=failing, **options)
        assert answer.error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert topic.fetch(0, partition=failing).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert topic.produce(batch_of(b"after"), partition=sound).base_offset == 1
    read = [record.value for record in records_of(topic.fetch(0, partition=sound).records)]
    assert read == [b"before", b"after"]
    log = broker.output_file.read_text()
    assert log.count(" is offline: ") == 1
    assert "Traceback" not in log


def test_a_journal_that_cannot_grow_takes_its_directory_offline(
    broker: RunningBroker, spread: tuple[Topic, int, int]
) -> None:
    topic, failing, sound = spread
    topic.produce(batch_of(b"before"), partition=sound)
    limit_files(broker, LIMIT_BYTES)
    errors = [topic.produce(batch_of(b"x"), partition=failing).error_code for _ in range(2)]
    assert errors == [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.KAFKA_STORAGE_ERROR]
    assert topic.produce(batch_of(b"after"), partition=sound).base_offset == 1
    assert "File too large" in broker.output_file.read_text()


def test_broker_exits_when_all_directories_have_failed(
    broker: RunningBroker, spread: tuple[Topic, int, int]
) -> None:
    topic, one, other = spread
    limit_files(broker, LIMIT_BYTES)
    fill(topic, one)
    fill(topic, other)
    assert topic.peer.is_closed()
    assert broker.process is not None
    assert broker.process.wait(TIMEOUT_S) == 1
    log = broker.output_file.read_text()
    assert "all log directories are offline" in log
    assert "Traceback" not in log


def test_acknowledged_records_survive_a_directory_failure(
    broker: RunningBroker, spread: tuple[Topic, int, int]
) -> None:
    topic, failing, _ = spread
    limit_files(broker, LIMIT_BYTES)
    count = fill(topic, failing)
    broker.kill()
    broker.start()
    with Peer(broker.host, broker.port) as again:
        topic.peer = again
        again.end_offset(topic.name, failing)  # This waits until the broker leads the partition.
        answer = topic.produce(batch_of(b"again"), partition=failing)
        assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, count)
