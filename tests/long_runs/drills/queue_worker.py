"""The queue guide's blocking worker survives a restart of PostgreSQL and a killed broker.

Only the address is replaced. `print` stands for the mail server, and holds each job while the file
`hold` exists, so that every failure strikes running jobs.
"""

import signal
from contextlib import contextmanager

import pytest
from harness import guides
from harness.waiting import wait_until

from long_runs.drills.postgresql import installed_driver, started_server
from minikafka.testing import Cluster
from minikafka_client.blocking import Producer

PAGE = "client/queues.md", "Blocking code"
TABLE = "CREATE TABLE receipts (order_id bigint PRIMARY KEY)"
STEP_TIMEOUT_S = 180
MAIL = """\
import fcntl, os, time
def print(_, order):
    with open(f"{order}.mailing", "a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            open(f"{order}.twice", "a").close()
        while os.path.exists("hold"):
            time.sleep(0.05)
"""


class Shop:
    def __init__(self, person, kafka, database):
        self.person, self.kafka, self.database = person, kafka, database
        self.orders, self.workers = set(), []

    def sql(self, statement):
        return self.person.run(f'psql -At "$PG" -c "{statement}"')

    def wait(self, is_done):
        def logs():
            return "\n".join(line for each in self.workers for line in each.lines[-30:])

        wait_until(is_done, what=logs, interval_s=0.5, timeout_s=STEP_TIMEOUT_S)

    def order(self, count):
        new = range(len(self.orders), len(self.orders) + count)
        with Producer(self.kafka.bootstrap) as producer:
            for order in new:
                producer.send("receipts", b"%d" % order)
        self.orders.update(new)
        return new

    def start_worker(self):
        self.workers.append(self.person.start("exec python receipts.py"))
        self.wait(lambda: len(self.kafka.group("receipts").members) == len(self.workers))

    @contextmanager
    def mailing(self, count):
        """Keep new jobs inside their transactions until the block ends."""
        directory = self.person.directory
        (directory / "hold").touch()
        marks = [directory / f"{order}.mailing" for order in self.order(count)]
        self.wait(lambda: all(each.exists() for each in marks))
        yield
        (directory / "hold").unlink(missing_ok=True)

    def stored(self):
        return set(map(int, self.sql("SELECT order_id FROM receipts")))

    def settle(self):
        """On a slow machine, an outage can outlast the retries, so follow the guide's remedy."""

        def dead():
            return {int(each.value) for each in self.kafka.records("receipts.dead")}

        self.wait(lambda: self.stored() | dead() == self.orders)
        if self.stored() != self.orders:
            self.person.run("minikafka dead-letters resend receipts.dead --all --yes")
            self.wait(lambda: self.stored() == self.orders)
        assert [each.name for each in self.person.directory.glob("*.twice")] == []
        assert [each.process.poll() for each in self.workers] == [None] * len(self.workers)


@pytest.fixture
def shop(tmp_path):
    packages = str(installed_driver(tmp_path / "packages"))
    with started_server("shop") as database, Cluster(3) as kafka:
        env = {"PG": f"postgresql://postgres@{database.address}/shop", "PYTHONPATH": packages}
        for topic in ("receipts", "receipts.dead"):
            kafka.create_topic(topic, 1)
        with guides.Reader(tmp_path, kafka.bootstrap, env=env) as person:
            person.write_files(*PAGE)
            program = tmp_path / "receipts.py"
            program.write_text(MAIL + program.read_text())
            yield Shop(person, kafka, database)


def test_no_job_is_lost_or_runs_twice_at_once(shop):
    assert TABLE in (guides.ROOT / "docs" / PAGE[0]).read_text()
    shop.sql(TABLE)
    shop.start_worker()

    # The running jobs cannot commit, and the new ones cannot connect.
    with shop.mailing(2), shop.database.down():
        shop.order(10)
        (shop.person.directory / "hold").unlink()
        shop.wait(lambda: any("Connection refused" in line for line in shop.workers[0].lines))
    shop.settle()

    # The first worker is full, so the second gets the jobs whose locks have died with the broker.
    waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'transactionid'"
    with shop.mailing(4):
        shop.start_worker()
        outage = shop.kafka.faults.kill(shop.kafka.leader("receipts"))
        shop.wait(lambda: shop.sql(waiting) != ["0"] or [*shop.person.directory.glob("*.twice")])
    with outage:
        shop.order(10)
        shop.settle()
    assert [each.stop(signal.SIGTERM) for each in shop.workers] == [0, 0]
