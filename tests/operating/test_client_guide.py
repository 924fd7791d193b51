"""Follows each page of the client's guide, on one cluster, as a reader of all pages does."""

import shutil
import sqlite3
from contextlib import closing

import pytest
from harness.brokers.broker import PROJECT, free_port
from harness.guides import Reader

from minikafka.testing import Cluster

GUIDE = PROJECT / "docs/client"
OPTIONS = {
    "README": {},
    "producing": {},
    "blocking": {"background": ("gunicorn",)},
    "serializers": {
        "background": ("minikafka registry",),
        "failing": ("minikafka schemas check", "python payments.py new 6"),
    },
    "transactions": {"background": ("python audit.py",)},
    "queues": {"background": ("python renderer.py",), "any_order": ("python renderer.py",)},
    "admin": {},
    "recipes": {},
    "data": {"skip": ("pip",), "background": ("python minutes.py", "uvicorn")},
    "migrating": {},
}
"""How to follow each page that needs no test of its own."""


@pytest.fixture(scope="module")
def kafka():
    with Cluster(3) as running:
        yield running


@pytest.fixture
def reader(kafka, tmp_path):
    ports = {"8000": str(free_port()), "8081": str(free_port())}
    homes = dict.fromkeys(("HOME", "XDG_RUNTIME_DIR"), str(tmp_path))  # gunicorn writes there.
    with Reader(tmp_path, kafka.bootstrap.split(",")[0], replace=ports, env=homes) as reading:
        yield reading


def test_every_page_is_followed():
    """`make hosts` follows system.md, which needs PostgreSQL and Django."""
    followed = set(OPTIONS) | {"consuming", "services", "security", "system"}
    assert {page.stem for page in GUIDE.glob("*.md")} == followed


@pytest.mark.parametrize("page", OPTIONS)
def test_a_page_shows_what_happens(reader, page):
    reader.follow(f"client/{page}.md", **OPTIONS[page])


def test_consuming(reader, tmp_path):
    page, worker = "client/consuming.md", "python worker.py"
    reader.follow(page, background=(worker,), any_order=(worker, "python read.py"))
    reader.run("echo kim:pie | minikafka produce orders -K:")
    reader.started[worker].expect("got [1]", "billed b'pie'")
    with closing(sqlite3.connect(tmp_path / "orders.db")) as db:
        db.execute("BEGIN IMMEDIATE")
        source = (tmp_path / "store.py").read_text()
        impatient = source.replace('"orders.db"', '"orders.db", timeout=0')
        (tmp_path / "store.py").write_text(
            impatient.replace("give_back()", "give_back(); print(0)")
        )
        store = reader.start("python store.py")
        store.expect("0")
    store.expect("rows: 4")


def test_services(reader):
    """`make hosts` follows the section on FastAPI."""
    sections = ("Run a handler", "Retries and the dead letter queue")
    reader.follow("client/services.md", *sections, background=("python billing.py",))
    assert reader.started["python billing.py"].stop() == 0


def test_security(tmp_path):
    alice = {"users": {"alice": "secret"}, "rights": {"alice": ["write topic orders"]}}
    with Cluster(security={"kind": "scram-sha-512", **alice}) as secured:
        secured.create_topic("orders")
        shutil.copy(secured.client_settings("sdk")["ssl_cafile"], tmp_path / "ca.pem")
        (tmp_path / "alice.password").write_text("secret\n")
        with Reader(tmp_path, secured.bootstrap) as reader:
            reader.follow("client/security.md", failing=("KAFKA_PASSWORD=wrong",))
