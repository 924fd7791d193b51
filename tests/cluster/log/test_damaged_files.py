"""A sample of the damage matrix with real processes, real files and confluent-kafka.

Each topic is named after the damage that one node's copy of it suffers.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import islice
from pathlib import Path

import confluent_kafka
import pytest
from harness.brokers.broker import RunningBroker, wait_for_output
from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Peer, Topic
from harness.third_party.clients import READ_TIMEOUT_S, ConfluentKafka, Keyed
from harness.tools.advice import (
    EAGER_CHECK,
    PER_SEGMENT,
    RECORD_COUNT,
    fill,
    old_message,
    readable_offsets,
)

from minikafka.cli.main import main

pytestmark = [pytest.mark.slow, pytest.mark.own_broker]

RECORDS = [Keyed(b"%d" % number, b"%d" % number + 20_000 * b".") for number in range(180)]
CONFIGS = {"segment.bytes": str(1 << 20)}
PAGE = 4096


def flip_bit(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def zero_tail(path: Path) -> None:
    data = path.read_bytes()
    path.write_bytes(data[: -16 * PAGE].ljust(len(data), b"\0"))


DAMAGE: dict[str, tuple[int, Callable[[Path], None]]] = {
    "emptied": (1, lambda path: os.truncate(path, 0)),
    "missing": (1, Path.unlink),
    "flipped-bit": (0, flip_bit),
    "zeroed-tail": (-1, zero_tail),
    "shortened": (-1, lambda path: os.truncate(path, path.stat().st_size // 2)),
}
"""The number of the damaged segment, and what happens to it."""


def segments(node: RunningBroker, topic: str) -> list[Path]:
    return sorted((node.log_dir / f"{topic}-0").glob("*.log"))


def damage(node: RunningBroker, topic: str) -> None:
    number, apply = DAMAGE[topic]
    found = segments(node, topic)
    assert len(found) > 2
    apply(found[number])


def consume(bootstrap: str, topic: str, offset: int) -> Iterator[confluent_kafka.Message]:
    options = {"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False}
    with closing(confluent_kafka.Consumer(options)) as consumer:
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, offset)])
        while (message := consumer.poll(READ_TIMEOUT_S)) is not None:
            yield message


def read(bootstrap: str, topic: str) -> list[Keyed]:
    with closing(consume(bootstrap, topic, 0)) as messages:
        return [Keyed(each.key(), each.value()) for each in islice(messages, len(RECORDS))]


def test_damaged_leader_is_repaired_and_no_consumer_notices(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, first_id=1) as cluster:
        for topic in DAMAGE:
            cluster.create_topic(topic, configs=CONFIGS, assignment=[[1, 2, 3]])
            ConfluentKafka().produce(cluster.bootstrap, topic, RECORDS)
        cluster[1].stop()
        for topic in DAMAGE:
            damage(cluster[1], topic)
        cluster.start()
        for topic in DAMAGE:
            # The node has not found the flipped bit yet, so its first reader meets that.
            cluster.wait_in_sync(topic)
            cluster.elect_preferred(topic, 1)
            assert read(cluster.bootstrap, topic) == RECORDS
        for topic in DAMAGE:
            wait_for_output(cluster[1], f"{topic}-0: repaired this replica")
        cluster.wait_in_sync(*DAMAGE)
        for node in cluster.nodes:
            for topic in DAMAGE:
                stored = b"".join(map(Path.read_bytes, segments(node, topic)))
                assert stored == b"".join(map(Path.read_bytes, segments(cluster[2], topic)))
            assert "storage repair" not in node.output_file.read_text()
        for topic in DAMAGE:
            cluster.elect_preferred(topic, 1)
            cluster.until("node 1 to lead", lambda t=topic: cluster.leader(t) is cluster[1])
            assert read(cluster.bootstrap, topic) == RECORDS


@pytest.mark.parametrize("topic", ["emptied", "missing"])
def test_only_replica_reports_a_lost_segment_and_serves_the_rest(
    own_broker: RunningBroker, topic: str
) -> None:
    with Peer(own_broker.host, own_broker.port) as peer:
        Topic.create(peer, topic, 1, CONFIGS)
    ConfluentKafka().produce(own_broker.bootstrap, topic, RECORDS)
    own_broker.stop()
    start, end = (int(path.stem) for path in segments(own_broker, topic)[1:3])
    damage(own_broker, topic)
    own_broker.start()
    with closing(consume(own_broker.bootstrap, topic, 0)) as messages:
        assert [next(messages).offset() for _ in range(start)] == list(range(start))
        assert next(messages).error().code() == confluent_kafka.KafkaError.INVALID_MSG
    with closing(consume(own_broker.bootstrap, topic, end)) as messages:
        assert [next(messages).key() for _ in RECORDS[end:]] == [key for key, _ in RECORDS[end:]]
    wait_for_output(own_broker, f"offsets {start} to {end - 1} are missing")


@pytest.mark.parametrize("magic", [0, 1])
async def test_the_log_and_the_repair_say_to_keep_records_in_an_old_format(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], magic: int
) -> None:
    """With `--yes`, the repair loses them, as docs/operating/migrating.md warns."""
    advice = f"message format v{magic} is not supported, only v2 is; keep the file"
    with RunningBroker(tmp_path, EAGER_CHECK) as node:
        await fill(node.bootstrap, 1)
        node.stop()
        sealed = segments(node, "orders")[0]
        sealed.write_bytes(old_message(magic, 100 * b"old"))
        node.start()
        wait_for_output(node, "no other in-sync replica has an intact copy")
        node.stop()
        assert node.output_file.read_text().count(advice) == 2
        assert "storage repair" not in node.output_file.read_text()

        contents = sealed.read_bytes()
        assert main(["storage", "repair", str(sealed.parent)]) == 1
        assert advice in capfd.readouterr().out
        assert sealed.read_bytes() == contents
        assert main(["storage", "repair", "--yes", str(sealed.parent)]) == 0
        assert advice in capfd.readouterr().out
        node.start()
        assert await readable_offsets(node.bootstrap) == list(range(PER_SEGMENT, RECORD_COUNT))
