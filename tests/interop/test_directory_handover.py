"""Apache Kafka and minikafka can each start on a log directory that the other has written.

A test fills one broker, stops it, and starts the other software with the same directory and
server.properties. It reads everything back, appends more, and then switches back. Another test lets
Kafka compact, expire and move the logs of two directories.
"""

import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, OffsetSpec
from harness.brokers.broker import BrokerDied, RunningBroker, Software
from harness.kafka_races import KafkaLoggedError
from harness.protocol.peer import Peer, Topic
from harness.third_party import apache
from harness.third_party.clients import CODECS
from harness.third_party.contents import ConsumedRecord, Written, commit, committed, produce, read
from harness.third_party.java import dump_log
from harness.waiting import wait_until
from unit.log.making import batch

from minikafka.protocol.messages.alter_replica_log_dirs import (
    AlterReplicaLogDir,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirTopic,
)
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.formats.checkpoints import FLUSHED_SHUTDOWN, encode_flushed_shutdown

MIB = 1 << 20
CLIENTS_AT_ONCE = 10
"""Clients run in parallel, because each new librdkafka client idles for half a second."""
GROUPS = ("readers", "keepers")
"""The second name has a negative Java hash code, which both brokers must map to the same partition.
"""
LOG_START = 2_345
"""The log start offset of the topic `segments`, in the middle of a segment and of a batch."""

SETTINGS = {
    "broker.session.timeout.ms": "2000",  # The next broker waits for a killed broker's session.
    "broker.heartbeat.interval.ms": "500",
    "log.cleaner.backoff.ms": "300",
    "log.flush.start.offset.checkpoint.interval.ms": "300",
    "log.flush.offset.checkpoint.interval.ms": "300",
    "log.initial.task.delay.ms": "100",  # Otherwise Kafka's checkpoints start after 30 s.
}

TIMING_ERRORS = (
    # The short initial delay has let retention start before the cleaner was created.
    "cannot be resumed since it is not paused",
    # The controller has confirmed a replica's new directory after the move was complete.
    "ReplicaAlterLogDirsThread$PromotionState.withAssignment",
    "controller event queue overloaded",
    "Exceptionally slow controller event",
)
"""Kafka logs these on a busy machine, whatever its directories hold."""

# One direction stops cleanly and the other kills, so each software opens both kinds of directory.
WAYS = [
    pytest.param(Software.MINIKAFKA, Software.APACHE, "stopped", id="minikafka-kafka-minikafka"),
    pytest.param(Software.APACHE, Software.MINIKAFKA, "killed", id="kafka-minikafka-kafka"),
]


def records_of(label: str, count: int, size: int = 20) -> list[Written]:
    """Return records with varied keys, values and headers."""
    made = []
    for n in range(count):
        key = None if n % 11 == 10 else f"{label}-{n % 13}".encode()
        value = None if n % 17 == 16 else f"{label} {n} ".encode() * (size * (n % 3) // 4 + 1)
        headers = (("n", str(n).encode()), ("n", b""), ("none", None)) if n % 5 == 0 else ()
        made.append(Written(key, value, headers))
    return made


def delete_records(broker: RunningBroker, topic: str, offset: int) -> None:
    with Peer(broker.host, broker.port, timeout_s=60) as peer:
        partitions = [DeleteRecordsPartition(partition_index=0, offset=offset)]
        topics = [DeleteRecordsTopic(name=topic, partitions=partitions)]
        answer = peer.call(DeleteRecordsRequest(topics=topics, timeout_ms=30_000), 2)
        assert answer.topics[0].partitions[0].low_watermark == offset
    # With both brokers, a log start inside a segment survives a kill only after the next
    # checkpoint.
    checkpoint = broker.log_dir / "log-start-offset-checkpoint"
    wait_until(lambda: f"{topic} 0 {offset}" in checkpoint.read_text(), what="the checkpoint")


def create_topics(broker: RunningBroker) -> None:
    small = {"segment.bytes": str(MIB), "index.interval.bytes": "1024"}
    compacted = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"}
    with Peer(broker.host, broker.port, timeout_s=60) as peer:
        for codec in CODECS:
            peer.create_topic(f"codec-{codec}", 2)
        peer.create_topic("segments", 1, small)
        peer.create_topic("compacted", 1, small | compacted)
        peer.create_topic("stamped", 1, {"message.timestamp.type": "LogAppendTime"})
        peer.create_topic("transactions", 1)
        peer.create_topic("never-written", 3)


def append(broker: RunningBroker, label: str) -> None:
    """Append records to the non-transactional topics, and commit offsets."""
    bootstrap = broker.bootstrap
    with ThreadPoolExecutor(CLIENTS_AT_ONCE) as pool:
        writes = [
            pool.submit(produce, bootstrap, f"codec-{codec}", records, codec=codec, partition=index)
            for codec in CODECS
            for index, records in enumerate(records_of(f"{label}-{n}", 60) for n in range(2))
        ]
    for write in writes:
        write.result()
    produce(bootstrap, "stamped", records_of(label, 30), codec="lz4")
    produce(bootstrap, "segments", records_of(label, 3_000, 200))
    kept = [Written(b"%d" % (n % 50), f"{label} {n} ".encode() * 60) for n in range(2_000)] + [
        Written(f"gone-{label}".encode(), None)
    ]
    produce(bootstrap, "compacted", kept)
    for group in GROUPS:
        commit(bootstrap, group, "segments", LOG_START + len(label), label)


def transact(broker: RunningBroker, label: str) -> None:
    """Write a committed, an aborted and another committed transaction."""
    for n, ending in enumerate((True, False, True)):
        produce(
            broker.bootstrap,
            "transactions",
            records_of(f"{label}-{n}-{ending}", 20),
            transactional_id="writer",
            commit=ending,
        )


class Contents:
    """The records and committed offsets that a broker returns."""

    def __init__(self, broker: RunningBroker) -> None:
        bootstrap = broker.bootstrap
        with ThreadPoolExecutor(CLIENTS_AT_ONCE) as pool:
            reads = {
                f"codec-{codec}": pool.submit(read, bootstrap, f"codec-{codec}", partitions=2)
                for codec in CODECS
            }
            for topic in ("segments", "stamped", "transactions", "compacted"):
                reads[topic] = pool.submit(read, bootstrap, topic)
            reads["with what was aborted"] = pool.submit(
                read, bootstrap, "transactions", committed=False
            )
        self.topics: dict[str, list[ConsumedRecord]] = {
            name: sorted(each.result()) for name, each in reads.items()
        }
        # Only the latest value of each key is compared, because the cleaner may remove the others.
        last = {shown.key: shown for shown in self.topics.pop("compacted")}
        self.compacted = {key: shown for key, shown in last.items() if shown.value is not None}
        self.groups = {group: committed(bootstrap, group, "segments") for group in GROUPS}

    def check_continues(self, earlier: Contents) -> None:
        """Assert that no record of `earlier` is missing or changed."""
        for topic, shown in earlier.topics.items():
            found = set(self.topics[topic])
            lost = [record for record in shown if record not in found]
            assert not lost, f"{topic}: {len(lost)} of {len(shown)} are gone, first {lost[0]}"

    def check_same(self, earlier: Contents) -> None:
        """Assert that the contents are exactly those of `earlier`."""
        self.check_continues(earlier)
        for topic, shown in earlier.topics.items():
            assert len(self.topics[topic]) == len(shown), topic
        assert self.compacted == earlier.compacted
        assert self.groups == earlier.groups


def check_written(contents: Contents, label: str) -> None:
    """Assert that the topics end with the records that `append` wrote for `label`."""
    for codec in CODECS:
        for partition in range(2):
            shown = [s for s in contents.topics[f"codec-{codec}"] if s.partition == partition]
            expected = records_of(f"{label}-{partition}", 60)
            assert [Written(s.key, s.value, s.headers) for s in shown[-60:]] == expected
    expected = records_of(label, 3_000, 200)
    shown = contents.topics["segments"]
    # The oldest records of the first round were deleted.
    count = min(len(shown), len(expected))
    assert [Written(s.key, s.value, s.headers) for s in shown[-count:]] == expected[-count:]
    assert {s.value for s in contents.compacted.values()} == {
        f"{label} {n} ".encode() * 60 for n in range(1_950, 2_000)
    }
    assert contents.groups == dict.fromkeys(GROUPS, (LOG_START + len(label), label))


def check_files(broker: RunningBroker) -> None:
    """Assert that kafka-dump-log finds no problem in the logs and indexes."""
    files = [
        path
        for suffix in ("log", "index", "timeindex")
        for path in sorted(broker.log_dir.glob(f"*-0/*.{suffix}"))
        if path.stat().st_size and not path.parent.name.startswith("__cluster_metadata")
    ]
    dump_log("--verify-index-only", files=files)
    dump_log("--index-sanity-check", "--deep-iteration", files=files)


def end(broker: RunningBroker, how: str) -> None:
    if how == "killed" and broker.software is Software.MINIKAFKA:
        broker.kill()
        broker.start()  # Kafka refuses the journal, which only a clean stop removes.
        end(broker, "stopped")
    elif how == "killed":
        broker.kill()
    else:
        assert broker.stop() in (0, 143), broker.output_tail()  # A JVM exits with 143.


class ShortLived(RunningBroker):
    """A broker that runs for only seconds, and therefore uses the JVM flags that start fastest."""

    def _command(self) -> list[str]:
        if self.software is Software.APACHE:
            return apache.command("kafka.Kafka", [str(self.properties_file)], apache.TOOL_FLAGS)
        return super()._command()


@pytest.fixture
def broker(tmp_path: Path) -> Iterator[RunningBroker]:
    broker = ShortLived(tmp_path, SETTINGS)
    yield broker
    broker.kill()


@pytest.mark.parametrize(("first", "second", "ending"), WAYS)
def test_brokers_take_turns_on_one_directory(
    broker: RunningBroker, first: Software, second: Software, ending: str
) -> None:
    broker.software = first
    broker.format()
    broker.start()
    create_topics(broker)
    append(broker, "first")
    delete_records(broker, "segments", LOG_START)
    transact(broker, "first")
    filled = Contents(broker)
    check_written(filled, "first")
    end(broker, ending)

    broker.software = second
    broker.start()
    taken_over = Contents(broker)
    taken_over.check_same(filled)
    append(broker, "second")
    transact(broker, "second")
    appended = Contents(broker)
    appended.check_continues(filled)
    check_written(appended, "second")
    end(broker, ending)

    broker.software = first
    broker.start()
    returned = Contents(broker)
    returned.check_same(appended)
    append(broker, "third")
    check_written(Contents(broker), "third")
    end(broker, "stopped")
    check_files(broker)


def test_kafka_refuses_the_journal_of_a_killed_node(broker: RunningBroker) -> None:
    broker.software = Software.MINIKAFKA
    broker.format()
    broker.start()
    with Peer(broker.host, broker.port, timeout_s=60) as peer:
        peer.create_topic("transactions", 1)
    transact(broker, "before")
    written = read(broker.bootstrap, "transactions")
    broker.kill()
    broker.software = Software.APACHE
    with pytest.raises(BrokerDied):
        broker.start()
    assert "is not in the form of topic-partition" in broker.output_file.read_text()
    broker.kill()
    broker.software = Software.MINIKAFKA
    broker.start()
    end(broker, "stopped")
    broker.software = Software.APACHE
    broker.start()
    assert read(broker.bootstrap, "transactions") == written


@pytest.mark.parametrize("emulates", [False, True], ids=["default", "emulated"])
def test_kafka_recovers_a_log_with_a_snapshot_inside_its_segment(
    broker: RunningBroker, emulates: bool
) -> None:
    """The recovery point follows every flush, so it stays at the snapshot only in an emulation."""
    now_ms = int(time.time() * 1000)

    def send(sequences: range, producer_id: int = 900_000) -> int:
        """Produce one batch for each sequence number, and return the offset of the last."""
        with Peer(broker.host, broker.port, timeout_s=60) as peer:
            for sequence in sequences:
                made = batch(timestamp=now_ms + sequence, producer=(producer_id, 0, sequence))
                response = Topic(peer, "transactions").produce(bytes(made))
                assert response.error_code == 0
        return response.base_offset

    broker.software = Software.MINIKAFKA
    broker.configure(SETTINGS | {"minikafka.emulate.kafka": str(emulates).lower()})
    broker.format()
    broker.start()
    with Peer(broker.host, broker.port, timeout_s=60) as peer:
        peer.create_topic("transactions", 1)
    transact(broker, "before")
    early_offset = send(range(1), producer_id=900_001)
    end_offset = send(range(1_100)) + 1
    folder = broker.log_dir / "transactions-0"
    checkpoint = broker.log_dir / "recovery-point-offset-checkpoint"
    wait_until(
        lambda: any(
            f"transactions 0 {int(path.stem) if emulates else end_offset}\n"
            in checkpoint.read_text()
            for path in folder.glob("*.snapshot")
        ),
        what="a snapshot and the recovery point",
    )
    transact(broker, "after")
    last_offset = send(range(1_100, 1_110))
    written = read(broker.bootstrap, "transactions")
    assert len(list(folder.glob("*.log"))) == 1

    for software in (Software.MINIKAFKA, Software.APACHE, Software.MINIKAFKA):
        broker.kill()
        broker.software = software
        journal = broker.log_dir / JOURNAL_FOLDER
        if software is Software.APACHE and journal.exists():  # The kill has left every write.
            journal.rename(broker.directory / "journal")
        broker.start()
        assert read(broker.bootstrap, "transactions") == written
        # Retries from before and after the snapshot are recognized as duplicates.
        assert send(range(1), producer_id=900_001) == early_offset
        assert send(range(1_109, 1_110)) == last_offset


class TwoDisks:
    """Fills and inspects the topics of a broker that has two log directories."""

    COMPACTED = ("table-a", "table-b")
    KEY_COUNT = 10
    BATCH_COUNT = 600
    """Each batch gets index entries. This many make minikafka append some before a segment ends."""

    def __init__(self, broker: RunningBroker) -> None:
        self.broker = broker
        self.disks = [broker.log_dir, broker.directory / "second"]
        self.start_ms = int(time.time() * 1000) - 3_600_000
        self.rounds = 0
        self.outputs = dict.fromkeys(Software, "")

    def stop(self) -> None:
        """Stop the broker cleanly, and check that it has logged no error that is final."""
        end(self.broker, "stopped")
        known = sum(map(len, self.outputs.values()))
        self.outputs[self.broker.software] += self.broker.output_file.read_text()[known:]
        final = self.logged(Software.MINIKAFKA, "ERROR|FATAL")
        final += self.logged(Software.APACHE, "FATAL")
        assert not final, "\n".join(final)

    def logged(self, software: Software, levels: str) -> list[str]:
        """Return the log entries whose level matches the pattern `levels`."""
        entries = re.split(r"\n(?=\[)", self.outputs[software])
        return [entry for entry in entries if re.search(rf"\] ({levels}) ", entry)]

    def switch_to(self, software: Software, **settings: str) -> None:
        """Stop the broker cleanly, and start `software`. Underscores in `settings` mean dots."""
        broker = self.broker
        if broker.process is not None:
            self.stop()
        own = {
            "log.dirs": ",".join(disk.as_posix() for disk in self.disks),
            "log.cleaner.dedupe.buffer.size": str(4 * MIB),
            "log.index.interval.bytes": "1",
            "log.retention.check.interval.ms": "300",
            "log.segment.delete.delay.ms": "0",
        }
        broker.configure(
            SETTINGS | own | {key.replace("_", "."): value for key, value in settings.items()}
        )
        broker.software = software
        broker.start()

    def folder(self, topic: str) -> Path:
        (found,) = self.broker.directory.glob(f"*/{topic}-0")
        return found

    def overwrite_keys(self) -> None:
        """Give each key new values, roll the segments, and wait until they are compacted."""
        self.rounds += 1
        values = [b"%d %d " % (self.rounds, n) * 200 for n in range(2_000)]
        records = [Written(b"%d" % (n % self.KEY_COUNT), value) for n, value in enumerate(values)]
        for topic in self.COMPACTED:
            produce(self.broker.bootstrap, topic, records)
        for topic in self.COMPACTED:
            wait_until(partial(self._is_compacted, topic), what=f"the compaction of {topic}")

    def _is_compacted(self, topic: str) -> bool:
        folder = self.folder(topic)
        active_offset = int(max(folder.glob("*.log")).stem)
        checkpoint = folder.with_name("cleaner-offset-checkpoint")
        return checkpoint.exists() and f"{topic} 0 {active_offset}\n" in checkpoint.read_text()

    def check_keys(self) -> None:
        for topic in self.COMPACTED:
            found = read(self.broker.bootstrap, topic)
            assert len(found) < 2_000
            last = [b"%d %d " % (self.rounds, n) * 200 for n in range(1_990, 2_000)]
            assert [record.value for record in found[-self.KEY_COUNT :]] == last

    def fill_events(self) -> None:
        """Write single records that are an hour old. In `events`, each is 1 ms after the last."""
        with Peer(self.broker.host, self.broker.port, timeout_s=60) as peer:
            events = Topic.create(peer, "events", 1, {"retention.ms": "-1"})
            for n in range(self.BATCH_COUNT):
                made = batch(timestamp=self.start_ms + n)
                peer.send(events.produce_request({0: bytes(made)}), 12)
            for _ in range(self.BATCH_COUNT):
                peer.receive()
            expiring = Topic.create(peer, "expiring", 1, {"segment.bytes": str(MIB)})
            for _ in range(2):
                made = batch(size=2 * MIB // 3, timestamp=self.start_ms)
                assert expiring.produce(bytes(made)).error_code == 0

    def check_indexes(self) -> None:
        assert len(read(self.broker.bootstrap, "events")) == self.BATCH_COUNT
        admin = AdminClient({"bootstrap.servers": self.broker.bootstrap})
        for offset in (1, 511, 513, self.BATCH_COUNT - 1):
            spec = OffsetSpec.for_timestamp(self.start_ms + offset)
            (found,) = admin.list_offsets({TopicPartition("events", 0): spec}).values()
            assert found.result().offset == offset

    def move(self, topic: str) -> None:
        """Move a replica to the other directory."""
        (target,) = set(self.disks) - {self.folder(topic).parent}
        topics = [AlterReplicaLogDirTopic(name=topic, partitions=[0])]
        dirs = [AlterReplicaLogDir(path=target.as_posix(), topics=topics)]
        with Peer(self.broker.host, self.broker.port, timeout_s=60) as peer:
            response = peer.call(AlterReplicaLogDirsRequest(dirs=dirs), 2)
        assert response.results[0].partitions[0].error_code == 0
        wait_until((target / f"{topic}-0").exists, what="the move")

    def add_private_files(self) -> None:
        """Add the files that only a fault makes minikafka write."""
        first = "0" * 20
        for topic in ("events", "expiring", *self.COMPACTED):
            for suffix in ("1.cut", "restored-1.cut", "index.rebuilt.tmp", "txncrc.deleted"):
                (self.folder(topic) / f"{first}.{suffix}").write_bytes(b"no batch")
        for name in (f"{first}.damaged", f"{first}.recover", f"{first}.gap", "lost-offsets-0-9"):
            (self.folder("expiring") / name).touch()
        for name in (".skipped-0-9", ".filled-10-19", ".expired"):
            (self.folder("table-a") / name).touch()  # The move leaves them behind.
        assert all((disk / "broker-epoch").exists() for disk in self.disks)
        (self.disks[1] / "+probe-0.0-delete").mkdir()
        (self.disks[1] / FLUSHED_SHUTDOWN).write_bytes(
            encode_flushed_shutdown(1, {("events", 0): 1})
        )


def test_kafka_does_its_background_work_in_two_directories(broker: RunningBroker) -> None:
    node = TwoDisks(broker)
    node.switch_to(Software.MINIKAFKA)
    configs = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"}
    with Peer(broker.host, broker.port, timeout_s=60) as peer:
        for topic in node.COMPACTED:
            peer.create_topic(topic, 1, configs | {"segment.bytes": str(MIB)})
    assert {node.folder(topic).parent for topic in node.COMPACTED} == set(node.disks)
    node.overwrite_keys()
    node.fill_events()
    node.stop()
    node.add_private_files()

    node.switch_to(Software.APACHE, log_retention_ms="60000")
    node.check_indexes()
    node.overwrite_keys()
    oldest = node.folder("expiring") / f"{0:020}.log"
    wait_until(lambda: not oldest.exists(), what="retention")
    node.move("table-a")
    node.switch_to(Software.APACHE)
    node.overwrite_keys()
    node.check_keys()

    node.switch_to(Software.MINIKAFKA)
    node.check_keys()
    node.check_indexes()
    assert read(broker.bootstrap, "expiring") == []
    node.move("table-a")
    node.overwrite_keys()
    node.check_keys()
    node.stop()
    # This check comes last, because the test is repeated only if nothing else has failed.
    errors = node.logged(Software.APACHE, "ERROR")
    if unlisted := [error for error in errors if not any(text in error for text in TIMING_ERRORS)]:
        raise KafkaLoggedError("\n".join(unlisted))
