"""The manual's SQLite sink stores each record exactly once while sinks and brokers fail.

The test also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

import signal
import sqlite3
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from itertools import count
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from harness.guides import files
from harness.third_party.client_process import ClientProcess, python_command
from harness.waiting import wait_until

from minikafka_client import ClientError
from minikafka_client.blocking import Admin, Producer

pytestmark = pytest.mark.kills

PARTITIONS = 6
TIMEOUT_S = 240
SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "group.initial.rebalance.delay.ms": "0",
    "group.consumer.min.session.timeout.ms": "6000",
    "group.consumer.session.timeout.ms": "6000",
    "group.consumer.min.heartbeat.interval.ms": "1000",
    "group.consumer.heartbeat.interval.ms": "1000",
}


class Sinks(ExitStack):
    """Sink processes that share a database. Records are written during every wait."""

    def __init__(self, cluster: RunningCluster, directory: Path, protocol: str) -> None:
        super().__init__()
        recipe, database = directory / "recipe.py", directory / "events.db"
        recipe.write_text(files("client/recipes.md")["sink.py"])
        self.settings = {
            "bootstrap": cluster.bootstrap,
            "recipe": str(recipe),
            "database": str(database),
            "protocol": protocol,
        }
        self.db = self.enter_context(closing(sqlite3.connect(database, timeout=TIMEOUT_S)))
        self.admin = self.enter_context(Admin(cluster.bootstrap))
        self.producer = self.enter_context(Producer(cluster.bootstrap, delivery_timeout_ms=600_000))
        self.running: list[ClientProcess] = []
        self.written_count = 0
        self._numbers = count(1)

    def start(self) -> None:
        settings = self.settings | {"client": f"sink-{next(self._numbers)}"}
        self.running.append(self.enter_context(ClientProcess(python_command("sink"), settings)))

    def write_until(self, is_done: Callable[[], object]) -> None:
        def step() -> object:
            for partition in range(PARTITIONS):
                self.producer.post("events", b"%d" % self.written_count, partition=partition)
                self.written_count += 1
            for sink in self.running:
                sink.assert_alive()
            return is_done()

        def diagnostics() -> str:
            return "\n".join(sink.diagnostics() for sink in self.running)

        wait_until(
            step, what=diagnostics, timeout_s=TIMEOUT_S, interval_s=0.1, tolerate=ClientError
        )

    def settle(self) -> None:
        """Wait until the running sinks share all partitions, and have stored newer records."""

        def is_stable() -> bool:
            group = self.admin.describe_group("sink")
            shares = [len(member.assignment) for member in group.members]
            return shares == [PARTITIONS // len(self.running)] * len(self.running)

        self.write_until(is_stable)
        wanted = self.written_count
        self.write_until(lambda: self.has_reached(wanted))

    def has_reached(self, written_count: int) -> bool:
        query = "SELECT count(*) FROM offsets WHERE last + 1 >= ?"
        return self.db.execute(query, [written_count // PARTITIONS]).fetchall() == [(PARTITIONS,)]

    def fail(self, fault: str) -> ClientProcess:
        """Make the oldest sink crash or freeze, and return it."""
        sink = self.running.pop(0)
        sink.tell(fault)
        self.write_until(lambda: sink.events and sink.events.pop()["event"] == fault)
        return sink

    def assert_exact(self) -> None:
        self.producer.flush()
        wait_until(lambda: self.has_reached(self.written_count), timeout_s=TIMEOUT_S)
        for sink in self.running:
            sink.finish()
        stored = Counter(int(value) for (value,) in self.db.execute("SELECT value FROM events"))
        written = Counter(range(self.written_count))
        lost, repeated = (written - stored).total(), (stored - written).total()
        assert (lost, repeated) == (0, 0), f"of {self.written_count} records"


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RunningCluster]:
    with RunningCluster(tmp_path, settings=SETTINGS) as running:
        running.create_topic("events", PARTITIONS)
        yield running


@pytest.mark.parametrize("protocol", ["eager", "cooperative", "consumer"])
def test_each_record_is_stored_once(cluster: RunningCluster, tmp_path: Path, protocol: str) -> None:
    with Sinks(cluster, tmp_path, protocol) as sinks:
        for _ in range(2):
            sinks.start()
            sinks.settle()

        # The database is locked for so long that the sinks give their lists back.
        with sinks.db:
            sinks.db.execute("BEGIN IMMEDIATE")
            sinks.write_until(lambda: all("locked" in str(s.errors) for s in sinks.running))

        # A sink wakes up with a list that the new owner of its partitions has already stored.
        zombie = sinks.fail("freeze")
        sinks.settle()
        zombie.process.send_signal(signal.SIGCONT)
        sinks.running.append(zombie)
        sinks.settle()

        # A sink dies inside a transaction, and its successor joins while the coordinator is down.
        sinks.fail("crash")
        cluster.coordinator("sink").kill()
        sinks.start()
        sinks.settle()
        cluster.start(TIMEOUT_S)
        cluster.wait_in_sync("events", "__consumer_offsets", timeout_s=TIMEOUT_S)

        # A leader dies, one sink leaves while its list is filling, and then the other is killed.
        cluster.leader("events").kill()
        sinks.running.pop().finish()
        sinks.settle()
        sinks.running.pop().kill()
        sinks.start()
        sinks.settle()
        sinks.assert_exact()
