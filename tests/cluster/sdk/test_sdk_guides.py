"""Follows each page of the client's guide, and runs the examples that open the API reference.

The pages share one cluster, as they do for a reader who follows them all.
"""

import shutil
import sqlite3
import sys
from contextlib import closing

import pytest
from harness.brokers.broker import PROJECT, free_port
from harness.documents import client_examples, load_examples
from harness.guides import Reader, blocks, matches

from minikafka.testing import Cluster
from minikafka_client import Producer

pytestmark = [
    pytest.mark.own_broker,
    pytest.mark.skipif(sys.platform == "win32", reason="needs bash and signals"),
]
GUIDE = PROJECT / "docs/client"
OPTIONS = {
    "README": {},
    "producing": {},
    "blocking": {"background": ("gunicorn",)},
    "serializers": {"background": ("minikafka registry",), "failing": ("minikafka schemas check",)},
    "transactions": {"background": ("python audit.py",)},
    "queues": {"background": ("python renderer.py",), "any_order": ("python renderer.py",)},
    "admin": {},
    "recipes": {"skip": ("python last_hour.py",) if sys.implementation.name == "pypy" else ()},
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


def test_every_example_is_a_program_with_its_own_name_that_fits_the_page():
    programs = [
        block
        for page in GUIDE.glob("*.md")
        for block in blocks(page)
        if block.language in ("python", "py")
    ]
    assert len({block.file_name for block in programs} - {None}) == len(programs)
    assert [line for block in programs for line in block.text.splitlines() if len(line) > 88] == []


@pytest.mark.parametrize(
    ("printed", "in_order", "in_any_order"),
    [
        (["a  1", "b", "x", "y", "c"], True, True),
        (["a 1", "", "b", "c"], True, True),
        (["b", "a 1", "c"], False, True),
        (["a 1", "c"], False, False),
        (["a 1", "bb", "c"], False, False),
    ],
)
def test_output_is_compared_with_wildcards(printed, in_order, in_any_order):
    shown = ["a ...", "b", "...", "c"]
    assert matches(shown, printed) == in_order
    assert matches(shown, printed, any_order=True) == in_any_order


@pytest.mark.parametrize(
    "block", ["$ echo a\nb\n", "$ echo a; echo b\na\n", "$ echo a\n", "$ false | cat\n"]
)
def test_a_page_that_shows_something_else_fails(reader, tmp_path, block):
    (page := tmp_path / "page.md").write_text(f"# Title\n\n```console\n{block}```\n")
    with pytest.raises(AssertionError, match="exit status"):
        reader.follow(page)


def test_every_page_is_followed():
    followed = set(OPTIONS) | {"consuming", "services", "security"}
    assert {page.stem for page in GUIDE.glob("*.md")} == followed


@pytest.mark.slow
@pytest.mark.parametrize("page", OPTIONS)
def test_a_page_shows_what_happens(reader, page):
    reader.follow(f"client/{page}.md", **OPTIONS[page])


@pytest.mark.slow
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


@pytest.mark.slow
def test_services(reader):
    """`make hosts` follows the section on FastAPI."""
    sections = ("Run a handler", "Retries and the dead letter queue")
    reader.follow("client/services.md", *sections, background=("python billing.py",))
    assert reader.started["python billing.py"].stop() == 0


@pytest.mark.slow
def test_security(tmp_path):
    alice = {"users": {"alice": "secret"}, "rights": {"alice": ["write topic orders"]}}
    with Cluster(security={"kind": "scram-sha-512", **alice}) as secured:
        secured.create_topic("orders")
        shutil.copy(secured.client_settings("sdk")["ssl_cafile"], tmp_path / "ca.pem")
        (tmp_path / "alice.password").write_text("secret\n")
        with Reader(tmp_path, secured.bootstrap) as reader:
            reader.follow("client/security.md", failing=("KAFKA_PASSWORD=wrong",))


@pytest.mark.slow
def test_the_examples_of_the_reference(tmp_path):
    """The examples of the producers write the records that the others print."""
    programs = client_examples()
    assert len(programs) == 14
    with Cluster(registry=True) as own:
        registry = {"http://127.0.0.1:8081": own.registry_url}
        with Reader(tmp_path, own.bootstrap, replace=registry) as reader:
            for source in programs.values():
                reader.start(f"python <<'END'\n{source}\nEND")
            for text, run in reader.started.items():
                if ".value" in text:
                    run.expect("...b'tea'...")
                else:
                    assert run.wait() == 0, run.lines


async def test_the_bulk_import_of_the_reference(shared_broker):
    page = load_examples("reference/api/producer.md")
    async with Producer(shared_broker.bootstrap) as producer:
        assert await page.import_prices(producer, {b"a": b"1", b"b": b"2"}) == 2
