"""Compares what each application has sent, what its topic holds, and what it has received."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from harness.brokers.cluster import RunningCluster
from harness.third_party.members import Read
from operating.everyday.load import PARTITION_COUNT, Application, Load

from minikafka_client.blocking import Consumer

LOST = "acknowledged but not stored"
STORED_TWICE = "stored twice"
OVERTAKEN = "stored after a later record that was in flight with it"
REORDERED = "stored after a record that was sent after its result"
SEND_FAILED = "send failed: "
SKIPPED = "skipped"
SKIPPED_FIRST = "skipped at the start of an added partition"
SKIPPED_BETWEEN = "skipped between two consumers"
READ_TWICE = "read twice by one consumer"
READ_BY_TWO = "read by two consumers"
READ_LATE = "read after a later record"
NOT_STORED = "read but not stored"
CONSUMER_ERROR = "consumer error: "
CONSUMER_EXIT = "consumer exited: "


class Outcome(NamedTuple):
    delivered_count: int
    faults: Counter[str]

    def __str__(self) -> str:
        faults = (f"{count} {fault[:200]}" for fault, count in self.faults.items())
        return "; ".join([f"{self.delivered_count} delivered", *faults])


def audit(cluster: RunningCluster, load: Load) -> dict[str, Outcome]:
    """Stop the load once the consumers have caught up, and return each client's outcome."""
    load.wait_for_results()
    # Without `acks=all`, a delivered record is certain to be visible only once a later one is.
    delivered = {
        x: set().union(*(each.delivered for each in x.producers)) for x in load.applications
    }
    (described,) = cluster.metadata(load.applications[0].topic).topics
    load.wait_for_progress(len(described.partitions))
    for each in load.applications:
        each.producer.stop_sending()
    load.stop_consumers({each: each.consumer for each in load.applications})

    outcomes = {}
    for each, numbers in delivered.items():
        with Consumer(cluster.bootstrap, each.topic, start="earliest", until="end") as consumer:
            stored = [Read(x.partition, x.offset, x.value.decode()) for x in consumer]
        faults = [*_faults_of_writes(each, numbers, stored), *_faults_of_reads(each, stored)]
        outcomes[each.client] = Outcome(len(numbers), Counter(faults))
    return outcomes


def _faults_of_writes(
    application: Application, delivered: set[int], stored: list[Read]
) -> Iterator[str]:
    pending_before = {}
    for producer in application.producers:
        pending_before |= producer.pending_before
        yield from (SEND_FAILED + message for message in producer.failures)
    seen: set[int] = set()
    highest: dict[int, int] = defaultdict(int)
    for partition, _, value in stored:
        if (number := int(value)) in seen:
            yield STORED_TWICE
        elif number < highest[partition]:
            yield OVERTAKEN if number in pending_before[highest[partition]] else REORDERED
        seen.add(number)
        highest[partition] = max(highest[partition], number)
    yield from (LOST for _ in delivered - seen)


def _faults_of_reads(application: Application, stored: list[Read]) -> Iterator[str]:
    yield from (CONSUMER_EXIT + each for each in application.exits)
    readers: dict[Read, int] = {}
    for reader, consumer in enumerate(application.consumers):
        yield from (CONSUMER_ERROR + message for message in consumer.failures)
        seen: set[Read] = set()
        highest: dict[int, int] = defaultdict(int)
        for read in consumer.reads:
            if read in readers:
                yield READ_TWICE if read in seen else READ_BY_TWO
            elif read.offset < highest[read.partition]:
                yield READ_LATE
            seen.add(read)
            readers.setdefault(read, reader)
            highest[read.partition] = max(highest[read.partition], read.offset)
    yield from (NOT_STORED for _ in readers.keys() - stored)
    for partition in {each.partition for each in stored}:
        yield from _gaps([each for each in stored if each.partition == partition], readers)


def _gaps(partition: list[Read], readers: dict[Read, int]) -> Iterator[str]:
    """Classify the unread records before the last one that the group has read.

    Most groups start at the end, so they owe nothing before their first record of an old partition.
    """
    previous, unread_count = None, 0
    for record in partition:
        if (reader := readers.get(record)) is None:
            unread_count += 1
            continue
        if previous is not None:
            yield from [SKIPPED if reader == previous else SKIPPED_BETWEEN] * unread_count
        elif record.partition >= PARTITION_COUNT:
            yield from [SKIPPED_FIRST] * unread_count
        previous, unread_count = reader, 0
