"""Changes to topic configs and cluster-wide broker configs apply to the next produced batch.

Every test here also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import NOW_MS, Peer, Topic, batch_of, batch_of_size, batches_of
from harness.waiting import wait_until

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec

TOPIC, BROKER = 2, 4
SET, DELETE = 0, 1
EARLIEST = -2
MIB = 1 << 20
HOUR_MS = 3_600_000


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    settings = {
        "log.retention.check.interval.ms": "100",
        "log.initial.task.delay.ms": "100",  # Otherwise retention starts after 30 s.
        "minikafka.emulate.kafka": "true",  # Otherwise old records age from their arrival.
    }
    with RunningBroker(tmp_path_factory.mktemp("configs"), settings) as running:
        yield running


@pytest.fixture
def topic(peer: Peer, request: pytest.FixtureRequest) -> Topic:
    return Topic.create(peer, request.node.name.replace("[", "-").replace("]", ""))


def alter(peer: Peer, kind: int, name: str, configs: dict[str, str | None]) -> None:
    """Set each config, or delete it if its value is None."""
    changes = [
        AlterableConfig(name=key, config_operation=DELETE if value is None else SET, value=value)
        for key, value in configs.items()
    ]
    resource = AlterConfigsResource(resource_type=kind, resource_name=name, configs=changes)
    request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=False)
    (answer,) = peer.call(request, 1).responses
    assert answer.error_code == ErrorCode.NONE, answer.error_message


def set_topic(topic: Topic, **configs: str | None) -> None:
    """Alter topic configs, whose names are written with underscores for dots."""
    alter(topic.peer, TOPIC, topic.name, {k.replace("_", "."): v for k, v in configs.items()})


def last_batch(topic: Topic, batch: bytes) -> Any:
    """Produce a batch, and return the header of the stored batch."""
    answer = topic.produce(batch)
    assert answer.error_code == ErrorCode.NONE, answer
    (stored,) = batches_of(topic.fetch(answer.base_offset).records)
    return read_header(stored)


def segments(broker: RunningBroker, topic: Topic) -> list[int]:
    """Return the base offsets of the segments of partition 0."""
    folder = Path(broker.log_dir, f"{topic.name}-0")
    return sorted(int(path.stem) for path in folder.glob("*.log"))


def earliest(topic: Topic) -> int:
    asked = [ListOffsetsPartition(partition_index=0, timestamp=EARLIEST)]
    request = ListOffsetsRequest(
        replica_id=-1, topics=[ListOffsetsTopic(name=topic.name, partitions=asked)]
    )
    (answer,) = topic.peer.call(request, 7).topics
    offset = answer.partitions[0].offset
    assert isinstance(offset, int)
    return offset


TEXT = batch_of(b"text " * 500)


@pytest.mark.parametrize("key", ["topic", "all-brokers"])
def test_compression(topic: Topic, key: str) -> None:
    def set_to(value: str | None) -> None:
        if key == "topic":
            set_topic(topic, compression_type=value)
        else:
            alter(topic.peer, BROKER, "", {"compression.type": value})

    try:
        assert last_batch(topic, TEXT).codec == Codec.NONE
        for codec in (Codec.GZIP, Codec.SNAPPY, Codec.LZ4, Codec.ZSTD):
            set_to(codec.name.lower())
            stored = wait_until(
                lambda: last_batch(topic, TEXT), lambda found, codec=codec: found.codec == codec
            )
            assert stored.size_bytes < len(TEXT) // 4
            sent = build_batch([(NOW_MS, None, b"text " * 500, [])], codec=Codec.GZIP)
            assert last_batch(topic, sent).codec == codec
        set_to("uncompressed")
        wait_until(lambda: last_batch(topic, sent).codec == Codec.NONE)
    finally:
        set_to(None)
    wait_until(lambda: last_batch(topic, sent).codec == Codec.GZIP)
    assert last_batch(topic, TEXT).codec == Codec.NONE


def test_compression_levels(topic: Topic) -> None:
    """A higher compression level makes the stored batch smaller."""
    words = b" ".join(b"%d" % (n * n * 7919 % 10_007) for n in range(20_000))
    set_topic(topic, compression_type="gzip", compression_gzip_level="1")
    batch = batch_of(words)
    fastest = wait_until(lambda: last_batch(topic, batch), lambda found: found.codec == Codec.GZIP)
    set_topic(topic, compression_gzip_level="9")
    wait_until(lambda: last_batch(topic, batch).size_bytes < fastest.size_bytes)


@pytest.mark.parametrize("key", ["topic", "all-brokers"])
def test_timestamp_type(topic: Topic, key: str) -> None:
    old = batch_of(b"x", timestamp=NOW_MS - HOUR_MS)

    def set_to(value: str | None) -> None:
        if key == "topic":
            set_topic(topic, message_timestamp_type=value)
        else:
            alter(topic.peer, BROKER, "", {"log.message.timestamp.type": value})

    assert topic.produce(old).log_append_time_ms == -1
    set_to("LogAppendTime")
    try:
        stamped = wait_until(lambda: topic.produce(old), lambda a: a.log_append_time_ms >= 0)
        (stored,) = batches_of(topic.fetch(stamped.base_offset).records)
        header = read_header(stored)
        assert header.timestamp_type == 1
        assert header.max_timestamp == stamped.log_append_time_ms > NOW_MS - HOUR_MS
    finally:
        set_to(None)
    wait_until(lambda: topic.produce(old).log_append_time_ms == -1)


def test_timestamp_bounds(topic: Topic) -> None:
    now_ms = int(time.time() * 1000)
    late = batch_of(b"x", timestamp=now_ms - HOUR_MS)
    early = batch_of(b"x", timestamp=now_ms + HOUR_MS // 2)
    assert topic.produce(late).error_code == topic.produce(early).error_code == ErrorCode.NONE
    set_topic(topic, message_timestamp_before_max_ms="60000")
    wait_until(lambda: topic.produce(late).error_code == ErrorCode.INVALID_TIMESTAMP)
    assert topic.produce(early).error_code == ErrorCode.NONE
    set_topic(topic, message_timestamp_before_max_ms=None, message_timestamp_after_max_ms="60000")
    wait_until(lambda: topic.produce(early).error_code == ErrorCode.INVALID_TIMESTAMP)
    assert topic.produce(late).error_code == ErrorCode.NONE


@pytest.mark.parametrize("key", ["topic", "all-brokers"])
def test_max_message_bytes(topic: Topic, key: str) -> None:
    def set_to(value: str | None) -> None:
        if key == "topic":
            set_topic(topic, max_message_bytes=value)
        else:
            alter(topic.peer, BROKER, "", {"message.max.bytes": value})

    batch = batch_of_size(2_001)
    assert topic.produce(batch).error_code == ErrorCode.NONE
    set_to("2000")
    try:
        wait_until(lambda: topic.produce(batch).error_code == ErrorCode.MESSAGE_TOO_LARGE)
        assert topic.produce(batch_of_size(2_000)).error_code == ErrorCode.NONE
    finally:
        set_to(None)
    wait_until(lambda: topic.produce(batch).error_code == ErrorCode.NONE)


def test_compacted_topic_requires_keys(topic: Topic) -> None:
    assert topic.produce(batch_of(b"no key")).error_code == ErrorCode.NONE
    set_topic(topic, cleanup_policy="compact")
    wait_until(lambda: topic.produce(batch_of(b"no key")).error_code == ErrorCode.INVALID_RECORD)
    keyed = build_batch([(NOW_MS, b"key", b"value", [])])
    assert topic.produce(keyed).error_code == ErrorCode.NONE
    set_topic(topic, cleanup_policy=None)
    wait_until(lambda: topic.produce(batch_of(b"no key")).error_code == ErrorCode.NONE)


@pytest.mark.parametrize("key", ["topic", "all-brokers"])
def test_segment_bytes(broker: RunningBroker, topic: Topic, key: str) -> None:
    batch = batch_of_size(400_000)
    for _ in range(3):
        assert topic.produce(batch).error_code == ErrorCode.NONE
    assert segments(broker, topic) == [0]

    def set_to(value: str | None) -> None:
        if key == "topic":
            set_topic(topic, segment_bytes=value)
        else:
            alter(topic.peer, BROKER, "", {"log.segment.bytes": value})

    set_to(str(MIB))
    try:
        wait_until(
            lambda: (
                topic.produce(batch).error_code == ErrorCode.NONE
                and len(segments(broker, topic)) > 1
            )
        )
        begun = segments(broker, topic)[-1]
        while topic.produce(batch).base_offset < begun + 2:
            pass
        assert segments(broker, topic)[-1] == begun + 2  # Two batches fit into a segment.
    finally:
        set_to(None)


def test_segment_ms(broker: RunningBroker, topic: Topic) -> None:
    for seconds in range(3):
        made = batch_of(b"x", timestamp=NOW_MS + 1000 * seconds)
        assert topic.produce(made).error_code == ErrorCode.NONE
    assert segments(broker, topic) == [0]
    set_topic(topic, segment_ms="500")
    later = (batch_of(b"x", timestamp=NOW_MS + 5000 + 1000 * n) for n in range(1000))
    wait_until(
        lambda: (
            topic.produce(next(later)).error_code == ErrorCode.NONE
            and len(segments(broker, topic)) > 1
        )
    )


@pytest.mark.parametrize("config", ["retention.bytes", "retention.ms"])
def test_retention(broker: RunningBroker, topic: Topic, config: str) -> None:
    set_topic(topic, segment_bytes=str(MIB), file_delete_delay_ms="0")
    old = batch_of_size(600_000, timestamp=NOW_MS - 2 * HOUR_MS)
    wait_until(
        lambda: topic.produce(old).error_code == ErrorCode.NONE and len(segments(broker, topic)) > 3
    )
    assert earliest(topic) == 0
    value = str(MIB) if config == "retention.bytes" else str(HOUR_MS)
    alter(topic.peer, TOPIC, topic.name, {config: value})
    wait_until(lambda: earliest(topic) > 0)
    wait_until(lambda: segments(broker, topic)[0] == earliest(topic))


def test_cluster_wide_retention_default(broker: RunningBroker, topic: Topic) -> None:
    """A cluster-wide default applies to existing topics, unless a topic overrides it."""
    other = Topic.create(topic.peer, "kept", 1, {"retention.ms": "-1"})
    old = batch_of(b"x", timestamp=NOW_MS - 2 * HOUR_MS)
    for each in (topic, other):
        assert each.produce(old).error_code == ErrorCode.NONE
    alter(topic.peer, BROKER, "", {"log.retention.ms": str(HOUR_MS)})
    try:
        wait_until(lambda: earliest(topic) == 1)
        assert earliest(other) == 0
    finally:
        alter(topic.peer, BROKER, "", {"log.retention.ms": None})
