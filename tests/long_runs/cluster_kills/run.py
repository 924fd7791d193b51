"""One run: starts the writers, injects the faults in order, and then verifies every record."""

import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import NamedTuple

import confluent_kafka
from harness.brokers.cluster import RunningCluster
from harness.hosts.namespaces import Network
from harness.waiting import wait_until

from long_runs.cluster_kills.crowd import KEY, Acknowledged, Crowd
from long_runs.cluster_kills.faults import Fault, FaultTarget
from long_runs.cluster_kills.verdict import Ledger, Row, Verdict
from long_runs.cluster_kills.writer import Writer

TOPIC = "counted"
PARTITIONS = 3
WRITERS = ("confluent", "sdk")
_READ_S = 60.0


class FaultResult(NamedTuple):
    """The cost of one fault. `gaps_ms` is each writer's longest time without an acknowledgement."""

    fault: str
    took_s: float
    gaps_ms: dict[str, int]


def run(
    cluster: RunningCluster,
    faults: Sequence[Fault],
    *,
    rate: int,
    records: int,
    say: Callable[[str], None],
    network: Network | None = None,
    overload_s: float = 0,
) -> tuple[Verdict, list[FaultResult]]:
    """Inject each fault while two writers produce `rate` records per second each.

    After the last fault, the writers continue until `records` records are acknowledged in total.
    A crowd writes to the same topic during the faults, and for at least `overload_s`, if given.
    """
    cluster.create_topic(TOPIC, PARTITIONS)
    results, crowd = [], Crowd(cluster.bootstrap, TOPIC, PARTITIONS)
    with ExitStack() as stack, ExitStack() as overload:
        writers = [
            Writer(library, cluster.bootstrap, TOPIC, PARTITIONS, rate) for library in WRITERS
        ]
        for writer in writers:
            stack.callback(writer.kill)
        scene = FaultTarget(cluster, TOPIC, network, lambda: [writer.acked for writer in writers])
        wait_until(scene.progress, all, what="the first acknowledgements")
        if overload_s:
            overload.enter_context(crowd.running(overload_s))
        for number, fault in enumerate(faults, 1):
            began = time.monotonic()
            fault.inject(scene)
            cluster.wait_unfenced()
            cluster.wait_in_sync(TOPIC)
            for writer in writers:
                writer.assert_healthy()
            gaps = {writer.name: writer.longest_gap_ms() for writer in writers}
            results.append(FaultResult(fault.name, time.monotonic() - began, gaps))
            acked = sum(scene.progress())
            said = ", ".join(f"{who} stalled for {gap} ms" for who, gap in gaps.items())
            say(f"{number:>3} {fault.name}: {said}; in sync after {results[-1].took_s:.1f} s; ")
            say(f"    {acked} records acknowledged so far")
        overload.close()
        wait_until(lambda: sum(scene.progress()) >= records, what="all records", timeout_s=3600)
        acknowledged: dict[Row, int] = {}
        for writer in writers:
            acknowledged |= writer.stop()
    unread = dict(crowd.acknowledged)
    verdict = read_all(cluster.bootstrap, unread).verify(acknowledged)
    total = verdict.records + len(crowd.acknowledged)
    return verdict._replace(records=total, lost=verdict.lost + len(unread)), results


def read_all(bootstrap: str, of_crowd: Acknowledged | None = None) -> Ledger:
    """Read the writers' records into a ledger, and remove the crowd's from `of_crowd`."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "unused: partitions are assigned",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "check.crcs": True,
        }
    )
    ledger = Ledger()
    unfinished = set(range(PARTITIONS))
    try:
        start = confluent_kafka.OFFSET_BEGINNING
        consumer.assign(
            [confluent_kafka.TopicPartition(TOPIC, index, start) for index in unfinished]
        )
        while unfinished:
            first = consumer.poll(_READ_S)  # `consume` would wait for a full batch.
            assert first is not None, f"timed out before the end of partitions {unfinished}"
            for message in (first, *consumer.consume(10_000, 0)):
                partition = message.partition()
                assert partition is not None
                error = message.error()
                if error is None:
                    writer, value = message.key(), message.value()
                    assert writer is not None
                    assert value is not None
                    position = partition, message.offset() or 0
                    if writer != KEY:
                        ledger.take(writer.decode(), partition, int(value.split()[0]))
                    elif of_crowd and of_crowd.get(position) == value:
                        del of_crowd[position]
                else:
                    assert error.code() == confluent_kafka.KafkaError._PARTITION_EOF, error
                    unfinished.discard(partition)
    finally:
        consumer.close()
    return ledger
