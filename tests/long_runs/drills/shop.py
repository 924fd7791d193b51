"""Sets up the shop of docs/client/system.md, with a PostgreSQL server of its own."""

import json
import subprocess
from contextlib import contextmanager

from harness.guides import Reader, blocks
from harness.waiting import wait_until

from long_runs.drills.postgresql import started_server

PAGE = "client/system.md"
OUTBOX = "Publish from a database with an outbox"
TOPICS = ("orders", "orders.dead", "receipts", "customers")


def order(number, **fields):
    return json.dumps({"id": number, "customer": "ann", "price": 5, "quantity": 3} | fields)


def insert(key, value, topic="orders"):
    """Return the statement that adds a row to the outbox."""
    return f"INSERT INTO outbox (topic, key, value) VALUES ('{topic}', '{key}', '{value}');\n"


def insert_orders(numbers):
    return "".join(insert(number, order(number)) for number in numbers)


class Shop:
    """The page's files in a directory, its database, and a reader with the page's variables."""

    def __init__(self, reader, server):
        self.reader, self.server = reader, server
        self._psql = ["psql", "-qAt", "-v", "ON_ERROR_STOP=1", self.url(server)]
        reader.write_files(PAGE)

    @staticmethod
    def url(server):
        return f"postgresql://postgres@{server.address}/shop"

    def create_outbox(self):
        """Create the page's table, without the page's row."""
        self.sql(next(blocks(PAGE, OUTBOX)).text.partition("\n")[2].partition("INSERT")[0])

    def sql(self, statements):
        """Run statements, and return the lines of their results."""
        done = subprocess.run(
            self._psql, input=statements, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()

    def wait_for(self, query, *lines):
        wait_until(lambda: self.sql(query), list(lines).__eq__, what=query, interval_s=0.3)

    @contextmanager
    def transaction(self, statements):
        """Run statements before the block, and commit them after it."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(self._psql, text=True, **pipes) as session:
            print("BEGIN;", statements, "SELECT 'ran';", file=session.stdin, flush=True)
            assert session.stdout.readline() == "ran\n"
            yield
            session.communicate("COMMIT;\n")
        assert session.returncode == 0

    def edit(self, name, old, new):
        """Change one of the page's files, usually to plant a bug."""
        path = self.reader.directory / name
        source = path.read_text()
        assert old in source
        path.write_text(source.replace(old, new))


@contextmanager
def opened_shop(directory, bootstrap, driver):
    with started_server("shop") as server:
        env = {
            "PYTHONPATH": str(driver),
            "PGUSER": "postgres",
            "PG": Shop.url(server),
            "KAFKA_BOOTSTRAP_SERVERS": bootstrap,
        }
        replace = {"127.0.0.1:5432": server.address}
        with Reader(directory, bootstrap, replace=replace, env=env) as reader:
            yield Shop(reader, server)
