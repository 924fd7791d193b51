"""Runs the programs of docs/client/data.md as they are printed, on awkward records and files.

`make hosts` runs them on a million records, and kills brokers meanwhile.
"""

import json
import signal
import sys
from datetime import UTC, datetime

import duckdb
import httpx2
import polars as pl
import pytest
from harness.brokers.broker import free_port
from harness.guides import Reader, files
from harness.waiting import wait_until

from minikafka.testing import Cluster
from minikafka_client.blocking import Producer

pytestmark = [
    pytest.mark.own_broker,
    pytest.mark.skipif(sys.platform == "win32", reason="needs bash and signals"),
]

PAGE = "client/data.md"
TOPICS = {"sensors": {"partitions": 3, "config": {"retention.ms": -1}}}
NINE_MS = 1_772_442_000_000
"""2026-03-02T09:00Z."""
EXPORT = "python export.py 2026-03-02T09:00Z 2026-03-02T10:00Z out.parquet"
GERMAN = "--delimiter ';' --decimal , --time-zone Europe/Berlin"
MALFORMED = [b"", b"\xff", b"{", b"[]", b"{}", b'{"celsius": "1"}', b'{"celsius": NaN}']


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, topics=TOPICS) as running:
        yield running


@pytest.fixture
def kafka(cluster):
    """One broker is slow, which exposes a read that ends too early."""
    cluster.faults.slow(3, latency="100ms", peers="clients", direction="out")
    yield cluster
    cluster.reset()


@pytest.fixture
def port():
    return free_port()


@pytest.fixture
def reader(kafka, tmp_path, port):
    with Reader(tmp_path, kafka.bootstrap, replace={"8000": str(port)}) as reading:
        reading.write_files(PAGE)
        yield reading


@pytest.fixture
def offline_reader(tmp_path):
    with Reader(tmp_path, "localhost:9092", env={"TZ": "UTC"}) as reading:
        reading.write_files(PAGE)
        yield reading


def write(kafka, *records):
    """Write tuples of a partition, a key, the seconds after nine, and a temperature or a value."""
    with Producer(kafka.bootstrap) as producer:
        for partition, key, seconds, given in records:
            value = b'{"celsius": %r}' % given if isinstance(given, int | float) else given
            time_ms = NINE_MS + round(seconds * 1000)
            producer.post("sensors", value, key=key, partition=partition, timestamp_ms=time_ms)


def skipped(lines):
    return sorted(line.split()[1].rstrip(":") for line in lines if ":skipped " in line)


def converted(reader):
    lines = (reader.directory / "rows.jsonl").read_text(encoding="utf-8").splitlines()
    return [(row["sensor"], row["time"], row["celsius"]) for row in map(json.loads, lines)]


def test_each_recipe_has_fewer_than_40_lines():
    assert [name for name, source in files(PAGE).items() if source.count("\n") >= 40] == []


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("sensor,time,celsius\n007,2026-03-02 09:00:00,19.5\n", ""),
        ('Time,Note,Celsius,Sensor\n2026-03-02T10:00:00+01:00,"a,\n""b""",19.5,007', ""),
        ("\ufeffsensor;time;celsius\r\n007;2026-03-02 10:00;19,5\r\n;;\r\n", GERMAN),
        (
            "\ufeffsensor;time;celsius\r\n007;02.03.2026 10:00;19,5\r\n",
            f"{GERMAN} --time-format '%d.%m.%Y %H:%M'",
        ),
    ],
)
def test_a_csv_file_keeps_its_keys_times_and_numbers(offline_reader, text, options):
    (offline_reader.directory / "in.csv").write_bytes(text.encode())
    offline_reader.run(f"python convert.py in.csv {options}")
    assert converted(offline_reader) == [("007", NINE_MS, 19.5)]


@pytest.mark.parametrize(
    ("row", "options", "named"),
    [
        ("007;2026-03-02 10:00;19,5", "", "Delimiter"),
        ("007;2026-03-02 10:00;19,5", "--delimiter ';'", "19,5"),
        ("007;2026-03-02 10:00;1.234", GERMAN, "1.234"),
        ("007;02/03/2026 10:00;19,5", GERMAN, "02/03/2026"),
        ("007;02/03/26 10:00;19,5", GERMAN, "007"),
        (";2026-03-02 10:00;19,5", GERMAN, "19.5"),
        ("#7;2026-03-02 10:00;", GERMAN, "#7"),
        ("007;;19,5", GERMAN, "007"),
        ("007;2206-03-02 10:00;19,5", GERMAN, "007"),
        ("007;2026-03-02 10:00;1", "--delimiter ';' --time-zone Berlin", "Berlin"),
    ],
)
def test_a_doubtful_row_is_refused_before_anything_is_written(offline_reader, row, options, named):
    text = f"sensor;time;celsius\n012;2026-03-02 10:00;1\n{row}\n"
    (offline_reader.directory / "in.csv").write_text(text)
    lines = offline_reader.run(f"python convert.py in.csv {options}", status=1)
    shown = "\n".join(lines)
    assert (named in shown, "Traceback" in shown, "ignore_errors" in shown) == (True, False, False)
    assert not (offline_reader.directory / "rows.jsonl").exists()


@pytest.mark.parametrize(
    "time", ["TIMESTAMP '2026-03-02 10:00'", "TIMESTAMPTZ '2026-03-02 09:00:00Z'"]
)
def test_a_parquet_file_is_converted(offline_reader, time):
    with duckdb.connect() as db:
        rows = db.sql(f"SELECT '007' AS sensor, {time} AS time, 19.5 AS celsius")
        rows.write_parquet(str(offline_reader.directory / "in.parquet"))
    offline_reader.run("python convert.py in.parquet --time-zone Europe/Berlin")
    assert converted(offline_reader) == [("007", NINE_MS, 19.5)]


def test_a_numeric_sensor_in_a_parquet_file_becomes_text(offline_reader):
    with duckdb.connect() as db:
        rows = db.sql("SELECT 7 AS sensor, TIMESTAMP '2026-03-02 09:00' AS time, 19 AS celsius")
        rows.write_parquet(str(offline_reader.directory / "in.parquet"))
    offline_reader.run("python convert.py in.parquet")
    assert converted(offline_reader) == [("7", NINE_MS, 19)]


def test_an_imported_spreadsheet_is_exported_unchanged(reader):
    reader.follow(PAGE, "Import CSV or Parquet with DuckDB")
    reader.run(EXPORT)
    table = pl.read_parquet(reader.directory / "out.parquet")
    assert table.select("sensor", pl.col("time").dt.epoch("ms") - NINE_MS, "celsius").rows() == [
        ("007", 0, 19.5),
        ("012", 0, -3.5),
        ("007", 60_000, 20.0),
    ]


def test_an_export_has_the_late_records_of_its_range_and_reports_the_malformed(kafka, reader):
    write(
        kafka,
        *((0, b"bad", 1, value) for value in MALFORMED),
        (0, None, 3, 3),
        (0, b"\xff", 4, 4),
        (0, b"", 5, 5),
        (1, b"early", -0.001, 0),
        (1, b"first", 0, 1),
        (1, b"after", 3600, 0),
        (1, b"outside", 3601, b"{"),
        (1, b"deleted", 1, None),
        (2, b"tomorrow", 86_400, 0),
        (2, b"late", 2, 2),
        (2, b"too late", -60, 0),
    )
    lines = reader.run(EXPORT)
    assert skipped(lines) == [f"sensors-0@{offset}" for offset in range(len(MALFORMED))]
    table = pl.read_parquet(reader.directory / "out.parquet")
    expected = [("first", 0, 1), ("late", 2, 2), (None, 3, 3), (r"\xff", 4, 4), ("", 5, 5)]
    assert table.rows() == [
        (key, datetime(2026, 3, 2, 9, 0, second, tzinfo=UTC), celsius)
        for key, second, celsius in expected
    ]
    reader.run(EXPORT.replace("2026-03", "2026-04"))
    assert pl.read_parquet(reader.directory / "out.parquet").equals(table.clear())


def test_a_late_reading_corrects_its_minute_and_an_abort_counts_nothing_twice(kafka, reader):
    write(
        kafka,
        *((0, b"bad", 1, value) for value in MALFORMED),
        (0, b"a", 0, 1),
        (1, b"b", 59.999, 2),
        (1, b"b", 30, None),
        (2, b"c", 60, 0),
    )
    with kafka.faults.error("TxnOffsetCommit", "ILLEGAL_GENERATION"):
        minutes = reader.start("python minutes.py")
        minutes.expect("aborted: ...")
    kafka.wait_until_consumed("minutes", "sensors")
    write(kafka, (2, b"late", 10, 6))
    kafka.wait_until_consumed("minutes", "sensors")
    assert minutes.stop(signal.SIGTERM) == 0
    assert set(skipped(minutes.lines)) == {f"sensors-0@{n}" for n in range(len(MALFORMED))}
    assert reader.run("python averages.py") == [
        "minute,count,celsius",
        "2026-03-02T09:00Z,3,3.0",
        "2026-03-02T09:01Z,1,0.0",
    ]


def test_a_lookup_returns_the_newest_valid_reading_of_a_key_that_is_not_deleted(
    kafka, reader, port
):
    def look_up(sensor):
        response = httpx2.get(f"http://127.0.0.1:{port}/sensors/{sensor}", trust_env=False)
        return response.json()["reading"] if response.is_success else response.status_code

    def history(prefix):
        for partition in range(3):
            kept, gone = (b"%s%s%d" % (prefix, name, partition) for name in (b"kept", b"gone"))
            yield from [
                (partition, gone, 1, 1),
                (partition, gone, 3, None),
                (partition, gone, 2, 2),
            ]
            yield from [(partition, kept, 2, 1), (partition, kept, 2, 0), (partition, kept, 1, 3)]
            yield from [(partition, kept, 1, None), (partition, kept, 9, b"{")]
            yield partition, b"%slast%d" % (prefix, partition), 0, 7

    def assert_states(prefix):
        for partition in range(3):
            assert look_up(f"{prefix}kept{partition}") == {"celsius": 0}
            assert look_up(f"{prefix}gone{partition}") == 404

    write(kafka, *history(b"old"))
    server = reader.start("uvicorn lookup:app --port 8000")
    server.expect("...Uvicorn running on...")
    assert_states("old")
    write(kafka, *history(b"new"))
    wait_until(lambda: all(look_up(f"newlast{n}") == {"celsius": 7} for n in range(3)))
    assert_states("new")
    assert look_up("unknown") == 404
    assert len(skipped(server.lines)) == 6, "the second consumer must not read the topic again"
    with kafka.faults.error("Fetch", "TOPIC_AUTHORIZATION_FAILED"):
        wait_until(lambda: look_up("oldkept0") == 500)
    server.expect("...TOPIC_AUTHORIZATION_FAILED...")
