"""Writes the input, supervises the members and reads their outputs, during every wait of a run."""

import signal
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness.brokers.cluster import RunningCluster
from harness.third_party.copiers import SESSION_MS

from long_runs.client_groups.groups import Instance, Kind

PARTITIONS = 6
WRITE_INTERVAL_S = 0.5
STALL_S = 90
"""A group that has not caught up by then has stalled. Some clients' own timeouts take a minute."""
SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "group.consumer.session.timeout.ms": str(SESSION_MS),
    "group.consumer.min.session.timeout.ms": str(SESSION_MS),
    "group.consumer.heartbeat.interval.ms": "2000",
    "group.consumer.min.heartbeat.interval.ms": "2000",
    # A restarted node soon leads again, so that every fault causes a failover.
    "leader.imbalance.check.interval.seconds": "5",
}


class Run(ExitStack):
    """Each group has the members `a` and `b`, and at times `c`."""

    def __init__(self, cluster: RunningCluster, kinds: Sequence[Kind], directory: Path) -> None:
        super().__init__()
        self.cluster, self.kinds = cluster, kinds
        self.topics = ["input", *(kind.name for kind in kinds)]
        self.written_count = 0
        self.read: dict[str, list[list[int]]] = {
            topic: [[] for _ in range(PARTITIONS)] for topic in self.topics
        }
        self.members = {
            label: [Instance(kind, label, cluster.bootstrap, directory) for kind in kinds]
            for label in "abc"
        }
        self._next_write_s = 0.0
        for topic in self.topics:
            cluster.create_topic(topic, PARTITIONS)
        where = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
        self._feed = Producer(where | {"enable.idempotence": True})
        self._reader = Consumer(where | {"group.id": "audit", "enable.auto.commit": False})
        self.callback(self._reader.close)
        self._reader.assign(
            [TopicPartition(name, index, 0) for name in self.topics for index in range(PARTITIONS)]
        )
        for label, members in self.members.items():
            for member in members:
                member.is_wanted = label != "c"
                self.callback(member.close)

    def members_of(self, kind: Kind) -> list[Instance]:
        return [each for some in self.members.values() for each in some if each.kind == kind]

    def until(self, is_done: Callable[[], object]) -> None:
        while not is_done():
            self._write()
            self._read()
            for members in self.members.values():
                for member in members:
                    member.supervise()

    def wait(self, duration_s: float) -> None:
        end = time.monotonic() + duration_s
        self.until(lambda: time.monotonic() > end)

    def catch_up(self) -> dict[Kind, float]:
        """Wait until the groups have copied the present input, and return the seconds of each.

        A group that stalls is left out, and its members are killed, so that the run can continue.
        """
        started, last = time.monotonic(), self.written_count - 1
        taken_s: dict[Kind, float] = {}

        def is_over() -> bool:
            elapsed_s = time.monotonic() - started
            for kind in self.kinds:
                if all(max(each, default=-1) >= last for each in self.read[kind.name]):
                    taken_s.setdefault(kind, elapsed_s)
            return len(taken_s) == len(self.kinds) or elapsed_s > STALL_S

        self.until(is_over)
        for kind in set(self.kinds) - set(taken_s):
            for member in self.members_of(kind):
                member.send(signal.SIGKILL)
        return taken_s

    def stop_writing(self) -> None:
        self._next_write_s = float("inf")
        assert self._feed.flush(STALL_S) == 0, "the input was not acknowledged"

    def _write(self) -> None:
        if time.monotonic() >= self._next_write_s:
            for partition in range(PARTITIONS):
                value = b"%d" % self.written_count
                self._feed.produce("input", value, partition=partition, on_delivery=_check)
            self.written_count += 1
            self._next_write_s = time.monotonic() + WRITE_INTERVAL_S
        self._feed.poll(0)

    def _read(self) -> None:
        for record in self._reader.consume(10_000, 0.1):
            topic, partition, value = record.topic(), record.partition(), record.value()
            if not record.error() and topic and partition is not None and value:
                self.read[topic][partition].append(int(value))


def _check(error: KafkaError | None, _: object) -> None:
    assert error is None, f"an input was refused: {error}"
