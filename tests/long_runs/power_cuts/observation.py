"""Reads what a cluster has after a cut, as its clients and its operator would."""

import asyncio
import os
import re
import shutil
from collections.abc import Iterator, Sequence
from contextlib import closing
from fnmatch import fnmatch
from pathlib import Path
from random import Random
from typing import NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Message,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec  # type: ignore[attr-defined]
from harness.brokers import replicas
from harness.tools.examinations import examine_at_home
from harness.waiting import TIMEOUT_S, WaitTimedOut, wait_until

from long_runs.power_cuts import topics
from long_runs.power_cuts.checks import Log, Observation
from long_runs.power_cuts.ledger import Partition
from long_runs.power_cuts.rack import PoweredNode, Rack
from long_runs.power_cuts.workload import EARLIEST, LATEST, client_settings, new_consumer, result_of

_SETTLING_S = 30
_MARKS_OF_DAMAGE = ("*.damaged", "lost-offsets-*", ".skipped-*", ".filled-*")
_ALARMS = re.compile("Traceback|corrupt at byte|are lost|is damaged,|has stopped until")


class Fault(Exception):
    """The cluster has broken a promise. Each argument is a sentence."""


class _Record(NamedTuple):
    key: str
    name: str | None
    timestamp_ms: int


class Observer:
    """The clients that inspect a cluster once its workload has ended."""

    def __init__(self, rack: Rack) -> None:
        self._rack = rack
        self._admin = AdminClient(client_settings(rack.bootstrap))

    def require_no_open_transaction(self) -> None:
        def blocked() -> list[str]:
            ends = self._offsets(topics.TRANSACTIONAL, LATEST)
            stable = self._offsets(topics.TRANSACTIONAL, LATEST, is_stable=True)
            return [str(each) for each in ends if stable[each] < ends[each]]

        try:
            wait_until(blocked, lambda found: not found, timeout_s=_SETTLING_S)
        except WaitTimedOut:
            raise Fault(
                f"A transaction hangs in {blocked()} after its producer's restart."
            ) from None

    def observe(self, random: Random) -> Observation:
        existing = self._admin.list_topics(timeout=TIMEOUT_S).topics
        brief = [Partition(name) for name in topics.BRIEF_TOPICS if name in existing]
        partitions = topics.PARTITIONS + brief
        ends = self._offsets(partitions, LATEST)
        records = self._read(partitions, "read_uncommitted")
        # Retention may have deleted records during the read, so the starts come after it.
        starts = self._offsets(partitions, EARLIEST)
        self._require_right_times(records[topics.LONG], random)
        self._require_equal_replicas(ends)
        logs = {
            partition: Log(starts[partition], ends[partition], _names(records[partition]))
            for partition in partitions
        }
        table = {f"the key {each.key}": each.name for each in records[topics.TABLE].values()}
        registers = table | {f"the topic {name}": self._incarnation(name) for name, _ in brief}
        if (offset := self._committed_offset(topics.PLAIN_GROUP)) is not None:
            registers["the committed offset"] = str(offset)
        committed = self._read(topics.TRANSACTIONAL, "read_committed")
        return Observation(
            {partition: log for partition, log in logs.items() if partition != topics.TABLE},
            {key: value for key, value in registers.items() if value is not None},
            [name for each in committed.values() for name in _names(each).values()],
            self._committed_offset(topics.TRANSACTIONAL_GROUP),
        )

    def _offsets(
        self, partitions: Sequence[Partition], spec: OffsetSpec, *, is_stable: bool = False
    ) -> dict[Partition, int]:
        level = IsolationLevel.READ_COMMITTED if is_stable else IsolationLevel.READ_UNCOMMITTED
        wanted = {TopicPartition(*each): spec for each in partitions}

        def ask() -> dict[Partition, int]:
            futures = self._admin.list_offsets(wanted, isolation_level=level, request_timeout=10)
            return {
                Partition(key.topic, key.partition): future.result().offset
                for key, future in futures.items()
            }

        return wait_until(ask, what="the offsets of the partitions", tolerate=KafkaException)

    def _read(
        self, partitions: Sequence[Partition], isolation: str
    ) -> dict[Partition, dict[int, _Record]]:
        records: dict[Partition, dict[int, _Record]] = {each: {} for each in partitions}
        unfinished = set(partitions)
        consumer = new_consumer(
            self._rack.bootstrap,
            "observer",
            isolation_level=isolation,
            enable_partition_eof=True,
            auto_offset_reset="earliest",
        )

        def poll() -> set[Partition]:
            for message in consumer.consume(10_000, 0.03):
                partition = Partition(message.topic() or "", message.partition() or 0)
                if (error := message.error()) is None:
                    records[partition][message.offset() or 0] = _verified(message)
                elif error.code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(partition)
                else:
                    raise Fault(f"A consumer of {partition} gets an error: {error.str()}")
            return unfinished

        with closing(consumer):
            consumer.assign([TopicPartition(*each, OFFSET_BEGINNING) for each in partitions])
            wait_until(poll, lambda left: not left, what="the ends of the logs", interval_s=0)
        return records

    def _committed_offset(self, group: str) -> int | None:
        with closing(new_consumer(self._rack.bootstrap, group)) as consumer:
            (found,) = consumer.committed([TopicPartition(*topics.LONG)], TIMEOUT_S)
        if found.error is not None:
            raise KafkaException(found.error)
        return found.offset if found.offset >= 0 else None

    def _incarnation(self, topic: str) -> str:
        configs = result_of(self._admin.describe_configs([ConfigResource("topic", topic)]))
        return str(configs["retention.bytes"].value)

    def _require_right_times(self, records: dict[int, _Record], random: Random) -> None:
        """Look up some timestamps, which shows whether the indexes match the records."""
        times = {offset: each.timestamp_ms for offset, each in records.items()}
        for wanted in random.sample(list(times.values()), min(4, len(times))):
            found = self._offsets([topics.LONG], OffsetSpec.for_timestamp(wanted))[topics.LONG]
            right = min(offset for offset, each in times.items() if each >= wanted)
            if found != right:
                raise Fault(f"A search by time returns offset {found} instead of {right}.")

    def _require_equal_replicas(self, ends: dict[Partition, int]) -> None:
        def compare() -> bool:
            for each in topics.PERMANENT:
                log_dirs = [path.parent for n in self._rack.powered for path in n.find(str(each))]
                assert len(log_dirs) == len(self._rack.nodes), f"{each} is in {log_dirs}"
                replicas.assert_equal(log_dirs, *each, ends[each])
            return True

        # A move to another disk may be renaming a replica.
        tolerated = (AssertionError, FileNotFoundError)
        wait_until(compare, what="equal replicas", timeout_s=_SETTLING_S, tolerate=tolerated)


def _verified(message: Message) -> _Record:
    value = message.value()
    name = None if value is None else topics.name_of(value)
    if name is not None and value != topics.value_of(name):
        raise Fault(f"{message.topic()} serves corrupt bytes at offset {message.offset()}.")
    return _Record((message.key() or b"").decode(), name, message.timestamp()[1])


def _names(records: dict[int, _Record]) -> dict[int, str]:
    return {offset: each.name for offset, each in records.items() if each.name is not None}


def false_alarms(node: PoweredNode) -> Iterator[str]:
    """Yield each sign that a node has taken the traces of a cut for damage, or has met a bug."""
    for directory, _, names in (found for each in node.log_dirs for found in os.walk(each)):
        for name in names:
            if any(fnmatch(name, pattern) for pattern in _MARKS_OF_DAMAGE):
                yield f"Node {node.node_id} has created {directory}/{name}."
    for line in node.output_file.read_text(errors="replace").splitlines():
        if _ALARMS.search(line):
            yield f"Node {node.node_id} has logged: {line}"


def is_rightful_stray(stray: Path, node_output: str) -> bool:
    """Return whether a node had to set a log aside.

    As in Kafka, a node sets a log aside if it has missed the deletion of the topic. It also keeps
    a record whose log has lost its topic id, because the cut came before the first flush ended,
    and the original of a moved log, because two disks cannot rename their copies atomically.
    A move also leaves behind the copies of records that an earlier recovery has removed.
    """

    def has_data(pattern: str) -> bool:
        return any(any(path.read_bytes()) for path in stray.glob(pattern))

    if has_data("*.cut") and not any(stray.glob("*.log")):
        return True
    marked = f"{stray.name}: marked this directory as stray, because"
    if f"{marked} its partition's current log" in node_output:
        return True
    # A later cut can take the id that the node has read, if the log was never flushed.
    if has_data("partition.metadata") or f"{marked} the cluster metadata" in node_output:
        return stray.name.startswith(topics.BRIEF_TOPICS)
    return has_data("*.log")


def findings_of_doctor(node: PoweredNode) -> list[str]:
    """Return the doctor's findings about a node and its cluster that do not go away unaided."""
    output = node.output_file.read_text(errors="replace")
    for stray in node.find("*-stray"):
        if is_rightful_stray(stray, output):
            shutil.rmtree(stray)

    def examine() -> list[str]:
        report = asyncio.run(examine_at_home(node))
        # The workload commits serial numbers as offsets, and the ledger checks those.
        findings = [each for each in report.findings if each.code != "commit-beyond-end"]
        return [f"The doctor reports {each.code}: {each.problem}" for each in findings]

    try:
        return wait_until(examine, lambda found: not found, timeout_s=_SETTLING_S, interval_s=1)
    except WaitTimedOut:
        return examine()
