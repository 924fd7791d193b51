"""Four clients each consume every line of the standard library in a group of two members.

While the lines are produced, one member of each group leaves and another joins, the broker is
killed and restarted, and one member is killed. `harness.third_party.journal` checks the result.
"""

import subprocess
import sys
from array import array
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from zlib import crc32

import confluent_kafka
import pytest
from confluent_kafka.admin import AdminClient
from harness import corpus
from harness.brokers.broker import RunningBroker
from harness.third_party import apache
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.third_party.journal import (
    Span,
    TilingError,
    as_text,
    checksum,
    read_journal,
    read_verifiable,
    spans,
    tiles,
)
from harness.third_party.kcat import Feeder
from harness.waiting import wait_until

TOPIC = "stdlib"
PARTITIONS = 6
READ_TIMEOUT_S = 180
JAVA = "kafka-verifiable-consumer"
UTF_8 = ("-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8", "-Dsun.stdout.encoding=UTF-8")
CLIENTS = ("confluent-kafka", "aiokafka", "kafka-python", JAVA)


class Member:
    """A member process and its journal. The group has the name of the client."""

    def __init__(self, broker: RunningBroker, client: str, name: str, topic: str = TOPIC) -> None:
        self.client = client
        self.name = name
        self.topic = topic
        self.journal = broker.directory / f"{topic}-{client}-{name}.journal"
        self.journal.touch()
        self.said = broker.directory / f"{topic}-{client}-{name}.log"
        with self.journal.open("ab") as journal, self.said.open("wb") as said:
            self.process = subprocess.Popen(
                self._command(broker.bootstrap),
                stdin=subprocess.DEVNULL,
                stdout=journal if client == JAVA else said,
                stderr=said,
                cwd=Path(__file__).parents[1],
            )

    def _command(self, bootstrap: str) -> list[str]:
        if self.client != JAVA:
            command = [sys.executable, "-m", "harness.third_party.journal_member", self.client]
            return [*command, bootstrap, self.client, self.topic, str(self.journal)]
        command = [
            "--bootstrap-server",
            bootstrap,
            "--topic",
            self.topic,
            "--group-id",
            self.client,
        ]
        command += ["--session-timeout", "6000", "--reset-policy", "earliest", "--verbose"]
        return apache.command(apache.TOOLS[JAVA], command, (*apache.TOOL_FLAGS, *UTF_8))

    def is_assigned(self) -> bool:
        return self._has_noted(b'"partitions_assigned"' if self.client == JAVA else b"a\n")

    def has_committed(self) -> bool:
        return self._has_noted(b'"offsets_committed"' if self.client == JAVA else b"\nc ")

    def _has_noted(self, what: bytes) -> bool:
        assert self.process.poll() is None, self.said.read_text(errors="replace")[-3000:]
        return what in self.journal.read_bytes()

    def leave(self) -> None:
        self.process.terminate()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def spans(self) -> list[Span]:
        """Return the spans of the journal, and delete the file because it can be large."""
        read = read_verifiable if self.client == JAVA else read_journal
        found = spans(self.name, read(self.journal))
        self.journal.unlink()
        return found


class Groups:
    """The members of all groups."""

    def __init__(self, broker: RunningBroker) -> None:
        self.broker = broker
        self.members: dict[str, list[Member]] = {client: [] for client in CLIENTS}
        self.spans: dict[str, list[Span]] = {}

    def start(self, name: str) -> list[Member]:
        """Start one more member in each group."""
        for client, members in self.members.items():
            members.append(Member(self.broker, client, name))
        return [members[-1] for members in self.members.values()]

    def wait_for_commits(self, count: int) -> None:
        """Wait until every group has committed at least `count` records."""
        wait_until(
            lambda: [sum(committed(self.broker, client, TOPIC, PARTITIONS)) for client in CLIENTS],
            lambda counts: min(counts) >= count,
            what=f"{count} committed records in every group",
            timeout_s=READ_TIMEOUT_S,
            interval_s=0.1,
        )

    def read_journals(self) -> None:
        for client, members in self.members.items():
            self.spans[client] = [span for member in members for span in member.spans()]

    def end(self) -> None:
        for members in self.members.values():
            for member in members:
                member.kill()


def committed(broker: RunningBroker, group: str, topic: str, partitions: int) -> list[int]:
    """Return each partition's committed offset, or 0 if it has none, without joining the group."""
    asking = confluent_kafka.Consumer({"bootstrap.servers": broker.bootstrap, "group.id": group})
    try:
        wanted = [confluent_kafka.TopicPartition(topic, index) for index in range(partitions)]
        return [max(each.offset, 0) for each in asking.committed(wanted, timeout=60)]
    finally:
        asking.close()


def wait_for_all(members: Sequence[Member], true: Callable[[Member], bool]) -> None:
    wait_until(
        lambda: all(map(true, members)),
        what=true.__name__,
        timeout_s=READ_TIMEOUT_S,
        interval_s=0.1,
    )


@pytest.fixture(scope="module")
def lines() -> list[Keyed]:
    return corpus.lines()


@pytest.fixture(scope="module")
def groups(tmp_path_factory: pytest.TempPathFactory, lines: list[Keyed]) -> Iterator[Groups]:
    """Run the scenario. Afterwards, all members have exited and every group has committed
    everything.
    """
    quarter = len(lines) // 4
    # The delay lets members that start together join the same generation.
    settings = {"group.initial.rebalance.delay.ms": "1000"}
    with RunningBroker(tmp_path_factory.mktemp("groups"), settings) as broker:
        with broker.connect() as wire:
            wire.create_topic(TOPIC, PARTITIONS)
        groups = Groups(broker)
        feeder = Feeder(broker.bootstrap, TOPIC, broker.directory / "kcat.log")
        try:
            leaving, dying = groups.start("leaves"), groups.start("dies")
            wait_for_all(leaving + dying, Member.is_assigned)
            feeder.feed(lines[:quarter])
            wait_for_all(leaving + dying, Member.has_committed)
            feeder.feed(lines[quarter : 2 * quarter])
            for member in leaving:
                member.leave()
            staying = groups.start("stays")
            groups.wait_for_commits(quarter // 2)
            broker.kill()
            feeder.feed(lines[2 * quarter : 3 * quarter])
            broker.start()
            wait_for_all(staying, Member.is_assigned)
            feeder.feed(lines[3 * quarter :])
            for member in dying:
                member.kill()
            feeder.finish()
            groups.wait_for_commits(len(lines))
            for member in staying:
                member.leave()
            for member in leaving + staying:
                assert member.process.wait(60) in (0, 143), member.said.read_text()[-3000:]
            groups.read_journals()
            yield groups
        finally:
            feeder.close()
            groups.end()


def expected(lines: Sequence[Keyed], client: str) -> list[array[int]]:
    """Return each partition's expected checksums. kcat partitions by the CRC-32 of the key."""
    partitions = [array("I") for _ in range(PARTITIONS)]
    for key, value in lines:
        assert key is not None
        assert value is not None
        content = as_text(value.decode(errors="replace")) if client == JAVA else value
        partitions[crc32(key) % PARTITIONS].append(checksum(key, content))
    return partitions


@pytest.mark.parametrize("client", CLIENTS)
def test_every_line_is_read_once_per_committed_position(
    groups: Groups, client: str, lines: list[Keyed]
) -> None:
    ends = committed(groups.broker, client, TOPIC, PARTITIONS)
    for index, whole in enumerate(expected(lines, client)):
        found = [span for span in groups.spans[client] if span.partition == index]
        read = tiles(found, ends[index])
        assert len(read) == len(whole)
        wrong = [offset for offset in range(len(whole)) if read[offset] != whole[offset]]
        assert wrong == [], f"{len(wrong)} lines of partition {index} differ"
        # Redelivered records are also correct.
        assert all(span.checksums == whole[span.start : span.end] for span in found)


@pytest.mark.parametrize("client", CLIENTS)
def test_every_member_processed_some_but_not_all_lines(
    groups: Groups, client: str, lines: list[Keyed]
) -> None:
    """Otherwise, leaving and killing members would prove nothing."""
    done = dict.fromkeys(("leaves", "dies", "stays"), 0)
    for span in groups.spans[client]:
        done[span.member] += span.committed - span.start
    assert all(0 < count < len(lines) for count in done.values()), done


@pytest.mark.parametrize(
    ("shift", "fault"), [(0, None), (-100, "spans start"), (100, "not committed by any member")]
)
def test_lost_or_spurious_commit_is_detected(
    broker: RunningBroker, shift: int, fault: str | None
) -> None:
    """Moving the committed offset between two members must make the check fail."""
    group, topic, half = "confluent-kafka", f"planted{shift}", 2000
    records = [Keyed(b"key", b"%d" % n) for n in range(2 * half)]
    with broker.connect() as wire:
        wire.create_topic(topic, 1)
    members = []

    def read_up_to(name: str, offset: int) -> None:
        member = Member(broker, group, name, topic)
        members.append(member)
        wait_until(lambda: committed(broker, group, topic, 1) == [offset], timeout_s=READ_TIMEOUT_S)
        member.leave()
        assert member.process.wait(60) == 0

    ConfluentKafka().produce(broker.bootstrap, topic, records[:half])
    try:
        read_up_to("first", half)
        admin = AdminClient({"bootstrap.servers": broker.bootstrap})
        moved = confluent_kafka.TopicPartition(topic, 0, half + shift)
        wanted = confluent_kafka.ConsumerGroupTopicPartitions(group, [moved])
        admin.alter_consumer_group_offsets([wanted])[group].result(60)
        ConfluentKafka().produce(broker.bootstrap, topic, records[half:])
        read_up_to("second", 2 * half)
        found = [span for member in members for span in member.spans()]
        if fault is None:
            assert list(tiles(found, 2 * half)) == [
                checksum(b"key", b"%d" % n) for n in range(2 * half)
            ]
        else:
            with pytest.raises(TilingError, match=fault):
                tiles(found, 2 * half)
    finally:
        for member in members:
            member.kill()
