"""Follows docs/client/system.md on three brokers, and puts its programs through failures.

`long_runs/drills/outbox.py` tests the relay alone.
"""

import random

import pytest
from harness.guides import blocks

from long_runs.drills.postgresql import installed_driver
from long_runs.drills.shop import PAGE, TOPICS, insert, insert_orders, opened_shop, order
from minikafka_client.blocking import Producer

pytestmark = [
    pytest.mark.kafka(brokers=3, config={"num.partitions": 3}),
    pytest.mark.timeout(900),
]

BILL = "invoices/management/commands/bill.py"
WORKER = "python manage.py bill"
TOTALS = "SELECT total, count(*) FROM invoices_invoice GROUP BY total"
OUTBOX = "SELECT id FROM outbox"
SETTINGS = """
INSTALLED_APPS = ["invoices"]
DATABASES["default"] = {{
    "ENGINE": "django.db.backends.postgresql",
    "NAME": "shop",
    "HOST": "127.0.0.1",
    "PORT": {port},
    "CONN_MAX_AGE": 600,
}}
"""


@pytest.fixture(scope="module")
def driver(tmp_path_factory):
    return installed_driver(tmp_path_factory.mktemp("packages"))


@pytest.fixture
def project(kafka, tmp_path, driver):
    """Provide the shop with the Django project that the page assumes."""
    with opened_shop(tmp_path, kafka.bootstrap, driver) as opened:
        opened.reader.run("python -m django startproject mysite .")
        (tmp_path / "mysite/urls.py").write_text("urlpatterns = []\n")
        with (tmp_path / "mysite/settings.py").open("a") as settings:
            settings.write(SETTINGS.format(port=opened.server.port))
        (tmp_path / "invoices/__init__.py").touch()
        yield opened


@pytest.fixture
def shop(project, kafka):
    """Provide the shop with its topics and tables, and a running relay."""
    for topic in TOPICS:
        kafka.create_topic(topic)
    project.create_outbox()
    project.reader.start("python relay.py")
    project.reader.run("python manage.py makemigrations invoices && python manage.py migrate")
    return project


def receipts(shop, kafka):
    shop.wait_for(OUTBOX)
    return sorted(int(each.key) for each in kafka.records("receipts"))


def test_the_page_shows_what_happens(project, kafka):
    background = ("python relay.py", "python join.py")
    project.reader.follow(PAGE, background=background, any_order=("python join.py",))
    assert receipts(project, kafka) == [1]


def test_the_worker_survives_a_restart_of_postgresql_and_a_killed_broker(shop, kafka):
    worker = shop.reader.start(WORKER)
    shop.sql(insert_orders(range(30)))
    shop.wait_for(TOTALS, "15|30")
    with shop.server.down(), Producer(kafka.bootstrap) as producer:
        for number in range(30, 60):
            producer.post("orders", order(number).encode(), key=b"%d" % number)
        producer.flush()
        worker.expect("...OperationalError...")
    with kafka.faults.kill(kafka.coordinator("bill")):
        shop.sql(insert_orders(range(60, 90)))
        shop.wait_for(TOTALS, "15|90")
        kafka.wait_until_consumed("bill", "orders", timeout="90s")
    assert set(receipts(shop, kafka)) == set(range(90))
    assert kafka.records("orders.dead") == []
    assert worker.stop() == 0


def test_a_large_dead_letter_needs_the_limit_of_its_topic_raised_too(shop, kafka):
    raise_limit = "minikafka configs alter topic {} --set max.message.bytes=6000000"
    shop.reader.run(raise_limit.format("orders"))
    incompressible = random.Random(0).randbytes(2_000_000).hex()
    shop.sql(insert("ann", incompressible) + insert("ann", order(1)))
    shop.wait_for("SELECT count(*) FROM outbox WHERE key = 'ann'", "0")
    assert shop.reader.start(WORKER).wait() == 1
    shop.reader.run(raise_limit.format("orders.dead"))
    shop.reader.start(WORKER)
    shop.wait_for(TOTALS, "15|1")
    assert [each.key for each in kafka.records("orders.dead")] == [b"ann"]


@pytest.mark.parametrize("closed_by", ["guide", "reference", None])
def test_only_closing_old_connections_heals_a_thread(shop, kafka, closed_by):
    """One thread and a limit on the attempts give the bug an end that a test can wait for."""
    shop.edit(BILL, "retry=Retry(attempts=None,", "concurrency=1, retry=Retry(attempts=3,")
    # A failed `atomic` block drops its connection by itself, but a plain query does not.
    shop.edit(BILL, "    with atomic()", "    Invoice.objects.exists()\n    with atomic()")
    if closed_by != "guide":
        shop.edit(BILL, "    close_old_connections()\n", "")
    if closed_by == "reference":
        handler = next(blocks("reference/api/blocking.md", "Django's ORM and caches")).text
        shop.edit(BILL, "class Command", f"{handler}process, bill = bill, handle\nclass Command")
    shop.reader.start(WORKER)
    shop.sql(insert_orders([1]))
    shop.wait_for(TOTALS, "15|1")
    with shop.server.down():
        pass
    shop.sql(insert_orders([2]))
    shop.wait_for(OUTBOX)
    kafka.wait_until_consumed("bill", "orders", timeout="90s")
    outcome = shop.sql(TOTALS), len(kafka.records("orders.dead"))
    assert outcome == ((["15|2"], 0) if closed_by else (["15|1"], 1))


@pytest.mark.parametrize("guards_receipts", [True, False])
def test_a_replay_and_a_repair_correct_the_invoices(shop, kafka, guards_receipts):
    rewind = "minikafka groups reset-offsets {} --to-datetime -1d --execute"
    if not guards_receipts:
        shop.edit(BILL, "if is_new:", "if True:")
    shop.edit(BILL, '"price"] *', '"price"] +')
    shop.sql(insert("bad", "{}") + insert_orders(range(10)))
    worker = shop.reader.start(WORKER)
    shop.wait_for(TOTALS, "8|10")
    kafka.wait_until_consumed("bill", "orders", timeout="90s")
    assert [each.key for each in kafka.records("orders.dead")] == [b"bad"]
    assert worker.stop() == 0

    shop.edit(BILL, '"price"] +', '"price"] *')
    shop.reader.run(rewind.format("bill"))
    shop.reader.start(WORKER)
    shop.wait_for(TOTALS, "15|10")

    shop.sql("UPDATE invoices_invoice SET total = 8")
    shop.reader.run(rewind.format("repair --topic orders"))
    shop.reader.run("python manage.py repair")
    assert shop.sql(TOTALS) == ["15|10"]
    assert (receipts(shop, kafka) == list(range(10))) == guards_receipts


def test_the_join_follows_late_customers_tombstones_and_a_restart(project, kafka):
    view = "SELECT * FROM order_cities ORDER BY 1"
    for topic in TOPICS:
        kafka.create_topic(topic)
    join = project.reader.start("python join.py")
    with Producer(kafka.bootstrap) as producer:
        producer.send("orders", b"no JSON", key=b"1")
        producer.send("orders", order(0).encode())
        producer.send("orders", order(0, customer="\0").encode(), key=b"nul")
        for key in b"\0", random.Random(0).randbytes(5000).hex().encode():
            producer.send("orders", order(0).encode(), key=key)
        for partition in range(3):
            producer.send("orders", order(0).encode(), key=b"%d" % partition, partition=partition)
        join.expect("stored orders ...")
        project.wait_for(view, "0|", "1|", "2|")
        producer.send("customers", b'{"city": "Oslo"}', key=b"ann")
        project.wait_for(view, "0|Oslo", "1|Oslo", "2|Oslo")
        with project.server.down():
            producer.send("customers", b'{"city": "Rome"}', key=b"ann")
            assert join.wait() == 1
        project.reader.start("python join.py")
        producer.send("orders", None, key=b"1", partition=1)
        project.wait_for(view, "0|Rome", "2|Rome")
