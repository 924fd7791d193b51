"""Runs every example in the manual that reads records on three brokers, one of them slow.

A single broker returns all partitions in one response, which hides a read that ends too early.
Here most topics have one partition on each broker.

Two examples cannot use this cluster, because they start three brokers of their own: the nodes that
Getting started runs by hand (`test_shipped_configs.py`), and the simulation in
docs/testing/services.md (`simulation/kit/test_fixture.py`). web.py needs FastAPI, so
`make hosts` runs it. That target also runs these on three brokers, because they need PostgreSQL:
invoices/management/commands/bill.py, invoices/management/commands/repair.py and join.py.
migrated.py reads only one list, and customers.py and payments.py read like carts.py.
`make drills` runs receipts.py, which also needs PostgreSQL. `test_sdk_data_recipes.py` runs
export.py, minutes.py, averages.py and lookup.py on such a cluster.
"""

import ast
import asyncio
import re
import signal
import sqlite3
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT
from harness.documents import examples, load_examples, load_program
from harness.guides import Reader, files
from harness.waiting import wait_until
from testing import projects

from minikafka.testing import Cluster, connect
from minikafka_client import Admin, ClientError, NewTopic
from minikafka_client.blocking import Producer

pytestmark = pytest.mark.own_broker
posix_only = pytest.mark.skipif(sys.platform == "win32", reason="needs signals")

NUMBERS = [b"%d" % number for number in range(30)]
READERS = {"Consumer", "ShareConsumer", "Service", "ShareService", "run"}
SLOW_BROKER = """
import pytest

@pytest.fixture(autouse=True)
def slow_broker(kafka):
    kafka.faults.slow(3, latency="100ms", peers="clients", direction="out")
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, config={"num.partitions": 3}) as running:
        yield running


@pytest.fixture
def kafka(cluster):
    cluster.faults.slow(max(cluster.addresses), latency="100ms", peers="clients", direction="out")
    yield cluster
    cluster.reset()


def write(kafka, topic, values):
    """Create a topic, and deal the values out to its partitions."""
    kafka.create_topic(topic)
    assert len({each.leader for each in kafka.topics()[topic]}) == 3
    with Producer(kafka.bootstrap) as producer:
        for index, value in enumerate(values):
            producer.post(topic, value, partition=index % 3)


def slow_partition(kafka, topic):
    return next(n for n in range(3) if kafka.leader(topic, n) == max(kafka.addresses))


def printed(capsys):
    return sorted(capsys.readouterr().out.splitlines())


def test_every_example_that_reads_is_tested_here():
    def reads(code):
        return READERS & {getattr(node, "id", None) for node in ast.walk(code)}

    names = [
        name
        for page in (PROJECT / "docs/client").glob("*.md")
        for name, source in files(page).items()
        if name.endswith(".py") and reads(ast.parse(source))
    ]
    names += [
        f"{function.name}("
        for page in (PROJECT / "docs/reference/api").glob("*.md")
        for function in ast.parse(examples(f"reference/api/{page.name}")).body
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef) and reads(function)
    ]
    tests = Path(__file__).read_text()
    assert [name for name in names if name not in tests] == []


@pytest.mark.slow
def test_examples_of_the_test_kit(tmp_path):
    project = projects.Project(tmp_path)
    project.write("conftest.py", SLOW_BROKER)
    reads = re.compile(r"Consumer|kafka_consumer|Service\(|\.subscriber")
    files = [name for name, source in projects.examples().items() if reads.search(source)]
    for service in ("invoicer.py", "biller.py"):  # These are no tests, and `make drills` runs them.
        files.remove(service)
    assert files
    cluster = ("--minikafka-brokers=3", "--minikafka-config=num.partitions=3")
    asynchronous = ("-p", "pytest_asyncio.plugin", "--asyncio-mode=auto")
    project.run(*project.pytest(*cluster, *asynchronous, *files))


async def test_reading_to_the_end_and_a_group_that_has_caught_up(kafka, capsys):
    page = load_examples("reference/api/consumer.md")
    write(kafka, "orders", NUMBERS)
    await page.load(kafka.bootstrap)
    values = [value for line in printed(capsys) for value in ast.literal_eval(line)]
    assert sorted(values, key=int) == NUMBERS
    kafka.wait_until_consumed("warehouse", "orders")
    await page.load(kafka.bootstrap)
    assert printed(capsys) == []


async def test_retrying_skips_no_record_of_any_partition(kafka):
    page, handled, failures = load_examples("reference/api/consumer.md"), set(), [OSError()]

    async def handle(record):
        if failures:
            raise failures.pop()
        handled.add(record.value)
        if len(handled) == len(NUMBERS):
            consumer.stop()

    write(kafka, "orders", NUMBERS)
    async with page.standby(kafka.bootstrap) as consumer, asyncio.timeout(60):
        assert len(await consumer.poll(max_records=len(NUMBERS), fill=True)) == len(NUMBERS)
        consumer.give_back()  # The recipe's first list now spans all partitions.
        await page.retry(consumer, handle)
    kafka.wait_until_consumed("audit", "orders")


async def test_examples_that_wait_for_one_record(kafka, capsys):
    for topic, values in (("orders", [b"x", b"7"]), ("requests", [b"?"])):
        kafka.create_topic(topic)
        with Producer(kafka.bootstrap) as producer:
            producer.send_many(topic, values, partition=slow_partition(kafka, topic))
    page = load_examples("reference/api/consumer.md")
    first, *_ = await asyncio.gather(
        page.first_number(kafka.bootstrap),
        page.with_hooks(kafka.bootstrap),
        load_examples("reference/api/observability.md").forward_one(kafka.bootstrap),
    )
    assert first == 7
    words = [line.split()[0] for line in printed(capsys)]
    assert words == ["load", "orders", "save", "trace"]
    kafka.assert_values("replies", [b"?"])


@posix_only
@pytest.mark.slow
def test_programs_of_the_guide_read_every_partition(kafka, tmp_path):
    numbers = [b"101", b"202", b"303"]
    for topic in ("greetings", "orders", "notes", "visits", "videos", "debits", "amounts"):
        write(kafka, topic, numbers)
    for topic in ("carts", "sales"):
        fields = b'{"item": "tea", "count": %s, "price": 1, "quantity": %s}'
        write(kafka, topic, [fields % (number, number) for number in numbers])
    ending = ["hello.py", "read.py", "script.py", "carts.py", "checked_carts.py"]
    stopping = ["worker.py", "billing.py", "mailer.py", "counter.py", "renderer.py", "adder.py"]
    with Reader(tmp_path, kafka.bootstrap) as reader:
        for page in (PROJECT / "docs/client").glob("*.md"):
            reader.write_files(page)
        names = [*ending, *stopping, "audit.py", "store.py"]
        runs = {name: reader.start(f"python {name}") for name in names}
        for name in [*ending, *stopping, "audit.py"]:
            for number in numbers:
                runs[name].expect(f"...{number.decode()}...")
        runs["store.py"].expect("rows: 3")
        assert [name for name in ending if runs[name].wait()] == []
        assert [name for name in stopping if runs[name].stop(signal.SIGTERM)] == []
    for group in ("billing", "archive", "invoicing", "mailers", "counters", "audit"):
        kafka.wait_until_consumed(group)


@posix_only
def test_the_sink_resumes_where_its_database_ends(kafka, tmp_path):
    """`tests/interop/test_sqlite_sink.py` adds crashes and rebalances."""
    write(kafka, "events", NUMBERS)
    with closing(sqlite3.connect(tmp_path / "events.db", timeout=60)) as db:

        def stored():
            return sorted((value for (value,) in db.execute("SELECT value FROM events")), key=int)

        def run_sink():
            with Reader(tmp_path, kafka.bootstrap) as reader:
                reader.write_files("client/recipes.md")
                sink = reader.start("python sink.py")
                wait_until(stored, NUMBERS.__eq__, tolerate=sqlite3.OperationalError)
                assert sink.stop(signal.SIGTERM) == 0

        run_sink()
        kafka.wait_until_consumed("sink", "events")
        with db:  # An old backup has the first two records of one partition.
            db.execute("DELETE FROM events WHERE value NOT IN (?, ?)", (b"0", b"3"))
            db.execute("DELETE FROM offsets WHERE part > 0")
            db.execute("UPDATE offsets SET last = 1")
        run_sink()
        assert stored() == NUMBERS


@posix_only
def test_a_table_is_loaded_and_then_followed(kafka):
    page = load_program("client/recipes.md", "mirror.py", kafka.bootstrap)
    with connect(Admin, kafka.bootstrap) as admin:
        admin.create_topic(NewTopic("prices", 3, configs={"cleanup.policy": "compact"}))
    slow, tables = slow_partition(kafka, "prices"), []

    def change(partition, **values):
        producer = Producer(kafka.bootstrap, transactional_id="prices")
        with producer, producer.transaction():
            for key, value in values.items():
                producer.post("prices", value, key=key.encode(), partition=partition)

    def consumer(*arguments, **options):
        if "until" not in options:
            change(slow, between=b"4", kept=None)
        return make_consumer(*arguments, **options)

    def on_change(table):
        tables.append({key.decode(): value for key, value in table.items()})
        if len(tables) == 1:
            with connect(Admin, kafka.bootstrap) as admin:
                admin.create_partitions("prices", 4)
            change(3, added=b"5")
        if {b"between", b"added"} <= table.keys() and b"kept" not in table:
            signal.raise_signal(signal.SIGTERM)

    # One partition stays empty, and the others end with a transaction marker.
    change(slow, kept=b"1", deleted=b"2")
    change(slow, deleted=None)
    change((slow + 1) % 3, other=b"3")
    kafka.wait_for_records("prices", 4)
    make_consumer, page.Consumer = page.Consumer, consumer
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        page.mirror(kafka.bootstrap, "prices", on_change)
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
    assert tables[0] == {"kept": b"1", "other": b"3"}
    assert tables[-1] == {"other": b"3", "between": b"4", "added": b"5"}
    assert not any("deleted" in table for table in tables)
    page.Consumer = partial(make_consumer, api_timeout_ms=1000)
    with pytest.raises(ClientError, match="misspelt"):
        page.mirror(kafka.bootstrap, "misspelt", on_change)
