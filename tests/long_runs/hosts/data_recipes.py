"""Runs the recipes of docs/client/data.md on a million records, and kills a broker under each.

The run ends with the CPU time and the peak memory of each program.
"""

import signal
import sys
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import httpx2
import polars as pl
import pytest
from harness.brokers.broker import free_port
from harness.guides import Reader
from harness.waiting import wait_until

from minikafka.testing import Cluster
from minikafka_client.blocking import Consumer, Producer

TOPICS = {"sensors": {"partitions": 3, "config": {"retention.ms": -1}}}
SENSOR_COUNT = MINUTE_COUNT = 1000
START = datetime(2026, 3, 2, tzinfo=UTC)
MALFORMED_EVERY = 50_000
"""The reports of these records show that a program is in the middle of the topic."""
STEP_TIMEOUT_S = 300
MEASURE = """
import resource, signal, subprocess, sys
signal.signal(signal.SIGINT, lambda *_: None)
status = subprocess.call(sys.argv[1:])
used = resource.getrusage(resource.RUSAGE_CHILDREN)
with open("usage.txt", "a") as file:
    seconds, mib = used.ru_utime + used.ru_stime, used.ru_maxrss >> 10
    print(f"{seconds:5.1f} s of CPU {mib:4} MiB  {sys.argv[-1][:40]}", file=file)
sys.exit(status)
"""
"""A parent for each command, because a child of pytest would inherit pytest's peak memory."""


def all_rows():
    """Return each sensor's reading of each minute, with the minutes out of order."""
    index = pl.int_range(SENSOR_COUNT * MINUTE_COUNT)
    minute = index // SENSOR_COUNT * 7 % MINUTE_COUNT
    return pl.select(
        sensor=(index % SENSOR_COUNT).cast(pl.String).str.zfill(4),
        time=(START + pl.duration(minutes=minute)).dt.cast_time_unit("ms"),
        # Quarters add up exactly in any order.
        celsius=pl.when(index % MALFORMED_EVERY == 0).then(999).otherwise(index % 397 / 4),
    )


@contextmanager
def killed(kafka, node, command):
    with kafka.faults.kill(node):
        assert command.process.poll() is None, "the command ended before the kill"
        yield
    kafka.faults.end_all()  # This waits until the replicas are in sync again.


def finish(command):
    assert command.wait(STEP_TIMEOUT_S) == 0, command.lines
    return command.lines


def import_rows(kafka, reader, rows):
    spreadsheet = {"separator": ";", "decimal_comma": True, "line_terminator": "\r\n"}
    local = rows.with_columns(pl.col("time").dt.convert_time_zone("Europe/Berlin"))
    path = reader.directory / "history.csv"
    local.write_csv(path, include_bom=True, datetime_format="%d.%m.%Y %H:%M", **spreadsheet)
    options = "--delimiter ';' --decimal , --time-format '%d.%m.%Y %H:%M' --time-zone Europe/Berlin"
    finish(reader.start(f"python convert.py history.csv {options}"))
    with Consumer(kafka.bootstrap) as consumer:
        produce = reader.start(
            "minikafka produce sensors --key-field sensor --time-field time < rows.jsonl"
        )
        wait_until(lambda: consumer.end_offsets([("sensors", 0)])["sensors", 0] > 10_000)
    with killed(kafka, kafka.leader("sensors", 0), produce):
        finish(produce)


def export(kafka, reader, valid):
    command = reader.start("python export.py 2026-03-02T00:00Z 2026-03-03T00:00Z day.parquet")
    command.expect("...skipped...")
    with killed(kafka, kafka.leader("sensors", 1), command):
        lines = finish(command)
    assert pl.read_parquet(reader.directory / "day.parquet").equals(valid.sort("time", "sensor"))
    assert sum(":skipped " in line for line in lines) == SENSOR_COUNT * MINUTE_COUNT - len(valid)


def aggregate(kafka, reader, valid):
    crashing = reader.start("python minutes.py")
    crashing.expect("committed ...")
    crashing.stop(signal.SIGKILL)
    kafka.faults.expel("minutes").end()  # Otherwise the group would wait for the dead member.
    command = reader.start("python minutes.py")
    command.expect("committed ...")
    with killed(kafka, kafka.coordinator(transactional_id="minutes-1"), command):
        kafka.wait_until_consumed("minutes", "sensors", timeout=STEP_TIMEOUT_S)
    assert command.stop() == 0, command.lines
    minutes = valid.group_by(minute=pl.col("time").dt.to_string("%FT%RZ"))
    expected = minutes.agg(count=pl.len(), celsius=pl.col("celsius").sum() / pl.len())
    lines = finish(reader.start("python averages.py"))
    assert lines == expected.sort("minute").write_csv().splitlines()


def look_up(kafka, reader, valid):
    port = free_port()
    server = reader.start(f"uvicorn lookup:app --port {port}")
    server.expect("...skipped...")
    with httpx2.Client(base_url=f"http://127.0.0.1:{port}/sensors", trust_env=False) as web:

        def served():
            return [web.get(sensor).json()["reading"]["celsius"] for sensor in newest["sensor"]]

        newest = valid.sort("time").unique("sensor", keep="last")
        with killed(kafka, kafka.leader("sensors", 2), server):
            server.expect("...Uvicorn running on...", timeout_s=STEP_TIMEOUT_S)
            assert served() == list(newest["celsius"])
        with killed(kafka, kafka.leader("sensors", 0), server):
            time_ms = round((START + timedelta(days=1)).timestamp() * 1000)
            with Producer(kafka.bootstrap) as producer:
                for key in newest["sensor"].cast(pl.Binary):
                    producer.post("sensors", b'{"celsius": -1}', key=key, timestamp_ms=time_ms)
                producer.flush()
            wait_until(lambda: set(served()) == {-1})
    assert server.stop() == 0, server.lines


@pytest.mark.timeout(1200)
def test_a_million_records_pass_through_each_recipe_while_brokers_are_killed(tmp_path, capsys):
    rows = all_rows()
    valid = rows.filter(pl.col("celsius") <= 100)
    with (
        Cluster(3, topics=TOPICS) as kafka,
        Reader(tmp_path, kafka.bootstrap, prefix=[sys.executable, "-c", MEASURE]) as reader,
    ):
        reader.write_files("client/data.md")
        import_rows(kafka, reader, rows)
        for recipe in export, aggregate, look_up:
            recipe(kafka, reader, valid)
    with capsys.disabled():
        sys.stdout.write("\n" + (tmp_path / "usage.txt").read_text())
