"""Runs every example in the manual that reads records on three brokers, one of them slow.

A single broker returns all partitions in one response, which hides a read that ends too early.
Here most topics have one partition on each broker.

Two examples cannot use this cluster, because they start three brokers of their own: the nodes that
Getting started runs by hand (`test_shipped_configs.py`), and the simulation in
docs/testing/services.md (`simulation/kit/test_fixture.py`).
"""

import ast
import asyncio
import json
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT
from harness.documents import examples, load_examples
from harness.tools.commands import Commands
from harness.waiting import eventually, wait_until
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


@contextmanager
def process(source, call):
    """Run an example in a process, which must shut down gracefully after the block."""
    command = [sys.executable, "-uc", f"{source}\n{call}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as child:
        try:
            yield child.stdout
            child.terminate()
            assert (child.communicate(timeout=60)[0], child.returncode) == (b"", 0)
        finally:
            child.kill()


def test_every_example_that_reads_is_tested_here():
    tests = Path(__file__).read_text()
    untested = [
        f"{page.name}: {function.name}"
        for page in (PROJECT / "docs/client").glob("*.md")
        for function in ast.parse(examples(f"client/{page.name}")).body
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef)
        and READERS & {getattr(node, "id", None) for node in ast.walk(function)}
        and not (f"client/{page.name}" in tests and f"{function.name}(" in tests)
    ]
    assert untested == []


def test_program_of_the_readme(kafka, capsys):
    program = examples("../README.md").replace("127.0.0.1:9092", kafka.bootstrap)
    replicas = {0: sorted(kafka.addresses, reverse=True)}  # The slow broker leads.
    with connect(Admin, kafka.bootstrap) as admin:
        admin.create_topic(NewTopic("orders", assignments=replicas))
    exec(program, {})
    assert printed(capsys) == ["b'table-7' b'two coffees'"]


def test_consume_command_of_getting_started(kafka):
    page = (PROJECT / "docs/getting-started/README.md").read_text("utf-8")
    (words,) = re.findall(r"^\$ minikafka (consume .*)", page, re.MULTILINE)
    write(kafka, "orders", NUMBERS)
    output = Commands(kafka.bootstrap).run(*words.split()).out
    assert sorted(output.encode().split(), key=int) == NUMBERS


@pytest.mark.slow
def test_examples_of_the_test_kit(tmp_path):
    project = projects.Project(tmp_path)
    project.write("conftest.py", SLOW_BROKER)
    reads = re.compile(r"Consumer|kafka_consumer|ShareService|\.subscriber")
    files = [name for name, source in projects.examples().items() if reads.search(source)]
    assert files
    cluster = ("--minikafka-brokers=3", "--minikafka-config=num.partitions=3")
    asynchronous = ("-p", "pytest_asyncio.plugin", "--asyncio-mode=auto")
    project.run(*project.pytest(*cluster, *asynchronous, *files))


async def test_reading_to_the_end_and_a_group_that_has_caught_up(kafka, capsys):
    page = load_examples("client/consuming.md")
    write(kafka, "orders", NUMBERS)
    await page.load(kafka.bootstrap)
    values = [value for line in printed(capsys) for value in ast.literal_eval(line)]
    assert sorted(values, key=int) == NUMBERS
    kafka.wait_until_consumed("warehouse", "orders")
    await page.load(kafka.bootstrap)
    assert printed(capsys) == []
    peeked = load_examples("client/blocking.md").peek(kafka.bootstrap, "orders")
    assert sorted(peeked, key=int) == NUMBERS


async def test_retrying_skips_no_record_of_any_partition(kafka):
    page, handled, failures = load_examples("client/consuming.md"), set(), [OSError()]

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
    page, serializers = load_examples("client/consuming.md"), load_examples("client/serializers.md")
    first, *_ = await asyncio.gather(
        page.first_number(kafka.bootstrap),
        page.with_hooks(kafka.bootstrap),
        serializers.with_json(kafka.bootstrap),
        serializers.with_avro(kafka.bootstrap, kafka.start_registry()),
        load_examples("client/observability.md").forward_one(kafka.bootstrap),
    )
    assert first == 7
    words = [line.split()[0] for line in printed(capsys)]
    assert words == ["Order(id=1,", "alice", "load", "orders", "save", "trace"]
    kafka.assert_values("replies", [b"?"])


async def test_services_queues_and_transactions(kafka, capsys):
    orders = [json.dumps({"price": 1, "quantity": count}).encode() for count in range(3)]
    write(kafka, "orders", orders)
    for topic in ("parcels", "videos", "debits"):
        write(kafka, topic, NUMBERS[:3])
    kafka.create_topic("amounts")
    with Producer(kafka.bootstrap) as producer:
        amounts = [b"1", b"two", b"3", b"end"]
        producer.send_many("amounts", amounts, partition=slow_partition(kafka, "amounts"))
    service_page, queues = load_examples("client/services.md"), load_examples("client/queues.md")
    services = [service_page.shipping(kafka.bootstrap), queues.renderer(kafka.bootstrap)]
    async with asyncio.TaskGroup() as tasks:
        for service in services:
            tasks.create_task(service.run())
        endless = [
            tasks.create_task(load_examples("client/README.md").main(kafka.bootstrap)),
            tasks.create_task(load_examples("client/transactions.md").audit(kafka.bootstrap)),
        ]
        assert await queues.add_up(kafka.bootstrap) == 4
        invoices = [b'{"total":%d}' % total for total in range(3)]
        await kafka.aio.assert_values("invoices", invoices, ordered=False)
        await kafka.aio.assert_values("audited", NUMBERS[:3], ordered=False)
        await eventually(lambda: all(s.metrics()["records-handled-total"] == 3 for s in services))
        assert service_page.probe(services[0])[0] == 200
        for service in services:
            service.stop()
        for task in endless:
            task.cancel()
    lines = [f"rendering {n} attempt 1" for n in range(3)] + [f"shipping {n}" for n in range(3)]
    assert printed(capsys) == lines


@posix_only
def test_workers_read_everything_and_commit_after_sigterm(kafka):
    write(kafka, "orders", NUMBERS)
    write(kafka, "lines", NUMBERS)
    consuming, blocking = examples("client/consuming.md"), examples("client/blocking.md")
    with (
        process(consuming, f"asyncio.run(serve({kafka.bootstrap!r}))") as billing,
        process(blocking, f"work({kafka.bootstrap!r})") as printer,
        process(blocking, f"show_all({kafka.bootstrap!r})") as server,
    ):
        for output in (billing, printer):
            values = [ast.literal_eval(output.readline().split()[-1].decode()) for _ in NUMBERS]
            assert sorted(values, key=int) == NUMBERS
        # The service's threads print a value and its line break separately.
        text = b"".join(server.readline() for _ in NUMBERS)
        assert sorted(text.split(b"'")[1::2], key=int) == NUMBERS
    for group in ("billing", "printers", "servers"):
        kafka.wait_until_consumed(group)


@posix_only
def test_the_sink_resumes_where_its_database_ends(kafka, tmp_path):
    """`tests/interop/test_sqlite_sink.py` adds crashes and rebalances."""
    source = examples("client/recipes.md", "Storing records exactly once in SQLite")
    write(kafka, "events", NUMBERS)
    with closing(sqlite3.connect(tmp_path / "db", timeout=60)) as db:

        def stored():
            return sorted((value for (value,) in db.execute("SELECT value FROM events")), key=int)

        def run_sink():
            with process(source, f"sink({kafka.bootstrap!r}, {str(tmp_path / 'db')!r})"):
                wait_until(stored, NUMBERS.__eq__, tolerate=sqlite3.OperationalError)

        run_sink()
        kafka.wait_until_consumed("sink", "events")
        with db:  # An old backup has the first two records of one partition.
            db.execute("DELETE FROM events WHERE value NOT IN (?, ?)", (b"0", b"3"))
            db.execute("DELETE FROM offsets WHERE part > 0")
            db.execute("UPDATE offsets SET last = 1")
        run_sink()
        assert stored() == NUMBERS


@pytest.mark.skipif(sys.implementation.name == "pypy", reason="pandas has no wheels for PyPy")
def test_a_time_range_becomes_a_table(kafka):
    page = load_examples("client/recipes.md", "Reading a time range into pandas")
    now_s = int(datetime.now(UTC).timestamp())
    slow = slow_partition(kafka, kafka.create_topic("readings"))
    ages_s = {
        slow: [90, 60, 95, 31, 30, 10, 45],
        (slow + 1) % 3: [80, 70],
        (slow + 2) % 3: [50, 40],
    }
    with Producer(kafka.bootstrap) as producer:
        for partition, ages in ages_s.items():
            for age in ages:
                value, time_ms = b'{"age": %d}' % age, (now_s - age) * 1000
                producer.post("readings", value, partition=partition, timestamp_ms=time_ms)

    def ago(age_s):
        return datetime.fromtimestamp(now_s - age_s, UTC)

    table = page.read_range(kafka.bootstrap, "readings", ago(60), ago(30)).sort_values("timestamp")
    assert list(table["age"]) == [60, 50, 45, 40, 31]
    assert list(table["timestamp"]) == [ago(age) for age in table["age"]]
    assert page.read_range(kafka.bootstrap, "readings", ago(5), ago(1)).empty


@posix_only
def test_a_table_is_loaded_and_then_followed(kafka):
    page = load_examples("client/recipes.md", "Loading a compacted topic and following it")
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
    handler = signal.getsignal(signal.SIGTERM)
    try:
        page.mirror(kafka.bootstrap, "prices", on_change)
    finally:
        signal.signal(signal.SIGTERM, handler)
    assert tables[0] == {"kept": b"1", "other": b"3"}
    assert tables[-1] == {"other": b"3", "between": b"4", "added": b"5"}
    assert not any("deleted" in table for table in tables)
    page.Consumer = partial(make_consumer, api_timeout_ms=1000)
    with pytest.raises(ClientError, match="misspelt"):
        page.mirror(kafka.bootstrap, "misspelt", on_change)


def test_pydantic_models_are_validated(kafka, capsys):
    page = load_examples("client/recipes.md", "Pydantic models")
    valid = [b'{"account": "a", "cents": %d}' % cents for cents in (1, 20, 300)]
    write(kafka, "payments", [*valid, b"{}", None])
    page.pay(kafka.bootstrap, page.Payment(account="b", cents=4000))
    assert page.total_cents(kafka.bootstrap) == 4321
    assert printed(capsys) == ["skipped b'{}'"]
