"""Drills each program of the client's guide that keeps running and commits.

Only the address is replaced. Where a program's work is to print a record, `print` stands for its
database, and fails during an outage.
"""

import json
import re
import sqlite3
import sys
from contextlib import closing, contextmanager
from functools import partial

import pytest
from cluster.sdk.test_sdk_manual_loops import WITHOUT_GROUP, discover
from harness import guides
from harness.documents import examples
from testing.drills import outage

PRINT = """\
import os
def print(*fields):
    if os.path.exists("down") and fields[0] not in ("got", "gave up"):
        raise OSError("the database is down")
    with open("printed", "a") as file:
        file.write(f"{fields}\\n")
"""
RETRY = """
async def handle(record):
    print(record.value)
async def main():
    async with Consumer("localhost:9092", "orders", group="retry", start="earliest") as consumer:
        await retry(consumer, handle)
asyncio.run(main())
"""
READINGS = """\
import types
def parse(record):
    return record.value and types.SimpleNamespace(celsius=int(record.value))
"""
PRINTING = {
    "mailer": {"topic": "visits", "group": "mailers", "dead_letter_topic": "visits.dead"},
    "counter": {"topic": "visits", "group": "counters"},
    "worker": {"topic": "orders", "group": "billing"},
    "retry": {"topic": "orders", "group": "retry"},
    "renderer": {"topic": "videos", "group": "renderers", "dead_letter_topic": "videos.dead"},
    "adder": {"topic": "amounts", "group": "adders"},
}
JOBS = {"store", "load"}
PAGES = {name: page for page, name in discover()}
EXACT = {"once": True, "ordered": True, "include": ["transactions"]}


@pytest.fixture
def drill(kafka_drill, kafka, tmp_path):
    def run(name, topic, record=str, prelude=PRINT, **options):
        page = PAGES[name]
        source = examples(page) + RETRY if name == "retry" else guides.files(page)[f"{name}.py"]
        source = prelude + source.replace("localhost:9092", kafka.bootstrap)
        (tmp_path / "main.py").write_text(source)
        kafka_drill([sys.executable, "main.py"], topic, record=record, cwd=tmp_path, **options)

    return run


def test_no_loop_is_left_out():
    others = {"billing", "audit", "minutes", "sink"}
    assert PAGES.keys() - JOBS - WITHOUT_GROUP == {*PRINTING, *others}


@pytest.mark.parametrize("name", PRINTING)
def test_printing(drill, tmp_path, name):
    def printed():
        return re.findall(r"\d+", (tmp_path / "printed").read_text())

    drill(name, **PRINTING[name], results=printed, outages=[partial(outage, tmp_path)])


def test_billing(drill, kafka):
    drill(
        "billing",
        "sales",
        group="invoicing",
        record=lambda n: {"price": n, "quantity": 1},
        results=lambda: [json.loads(each.value)["total"] for each in kafka.records("invoices")],
        outputs=["invoices"],
        dead_letter_topic="sales.dead",
        ordered=True,
    )


def test_audit(drill, kafka):
    def audited():
        return [each.value for each in kafka.records("audited")]

    drill("audit", "debits", group="audit", results=audited, outputs=["audited"], **EXACT)


def test_minutes(drill, kafka, tmp_path):
    """The program lists the records' numbers instead of adding them, so that each can be traced."""

    def listed():
        return [n for each in kafka.records("minutes") for n in json.loads(each.value)["sum"]]

    (tmp_path / "readings.py").write_text(READINGS)
    options = {"results": listed, "outputs": ["minutes"], **EXACT, "ordered": False}
    drill("minutes", "sensors", group="minutes", prelude="sum = list\n", **options)


def test_sink(drill, tmp_path):
    @contextmanager
    def executing(statement):
        with closing(sqlite3.connect(tmp_path / "events.db", timeout=60)) as db:
            yield db.execute(statement)

    def stored():
        with executing("SELECT value FROM events") as rows:
            return [value for (value,) in rows]

    outages = [partial(executing, "BEGIN IMMEDIATE")]
    drill("sink", "events", group="sink", results=stored, outages=outages, **EXACT)
