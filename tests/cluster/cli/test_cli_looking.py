"""Tests that the commands change only what they are asked to, and report lag and loss correctly."""

import asyncio
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import PROJECT, RunningBroker, new_id
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka.cli.commands.consume.printing import Printer
from minikafka.cli.exits import ToolError
from minikafka_client import Producer


@pytest.fixture
def cli(shared_broker: RunningBroker) -> Commands:
    return Commands(shared_broker.bootstrap)


@pytest.fixture
def name(cli: Commands) -> str:
    """Return the name of a new topic with one partition. Tests also use it as a group id."""
    cli.run("topics", "create", topic := f"look{new_id()}", "-p", 1)
    return topic


def move_group(cli: Commands, name: str, offset: int) -> None:
    cli.run("groups", "reset-offsets", name, "--topic", name, "--to-offset", offset, "--execute")


def progress(cli: Commands, name: str) -> tuple[int, int, int]:
    (row,) = cli.json("groups", "describe", name)[0]["offsets"]
    return row["offset"], row["lag"], row["lost"]


def test_only_stored_offsets_are_committed(cli: Commands, name: str, tmp_path: Path) -> None:
    cli.run("produce", name, stdin=b"0\n1\n2\n3\n")
    move_group(cli, name, 1)
    (file := tmp_path / "app.properties").write_text(f"group.id={name}\ngroup.instance.id=a\n")
    look = ("consume", name, "-F", file, "-e")
    assert cli.run(*look, "-o", -1).out == "3\n"
    assert cli.run(*look, "-o", "stored", "-o", "e@0").out == ""
    assert progress(cli, name) == (1, 3, 0)
    assert cli.run(*look, "-o", "stored", "-c", 2).out == "1\n2\n"
    assert progress(cli, name) == (3, 1, 0)


@pytest.mark.parametrize(
    ("way", "first"),
    [
        ("-g {}", "before\n"),
        ("-o stored -X group.id={}", "before\n"),
        ("-g {} -o end", ""),
        ("-o stored -X group.id={} -X auto.offset.reset=latest", ""),
    ],
)
def test_new_group_resumes_where_its_first_run_ended(
    cli: Commands, name: str, way: str, first: str
) -> None:
    consume = ("consume", name, "-e", *way.format(name).split())
    cli.run("produce", name, stdin=b"before\n")
    assert cli.run(*consume).out == first
    cli.run("produce", name, stdin=b"between\n")
    assert cli.run(*consume).out == "between\n"


def test_group_keeps_its_start_in_partitions_that_it_did_not_print(cli: Commands) -> None:
    cli.run("topics", "create", name := f"look{new_id()}", "-p", 2)
    for index in range(2):
        cli.run("produce", name, "-p", index, stdin=b"%d\n" % index)
    first = cli.run("consume", name, "-g", name, "-o", "beginning", "-c", 1).out
    assert sorted((first + cli.run("consume", name, "-g", name, "-e").out).split()) == ["0", "1"]


def test_stored_offsets_cover_all_partitions_of_an_awaited_topic(cli: Commands) -> None:
    name = f"look{new_id()}"
    consume = ("consume", name, "-o", "stored", "-X", f"group.id={name}")
    command = [sys.executable, "-m", "minikafka", *consume, "-c", "1", "-b", cli.bootstrap]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, cwd=PROJECT) as first:
        try:
            assert first.stderr is not None
            assert "waiting for it" in first.stderr.readline()
            cli.run("topics", "create", name, "-p", 2)
            cli.run("produce", name, "-p", 0, stdin=b"first\n")
            assert first.wait(60) == 0
        finally:
            first.kill()
    cli.run("produce", name, "-p", 1, stdin=b"between\n")
    assert cli.run(*consume, "-e").out == "between\n"


def test_batch_that_cannot_be_formatted_is_not_committed(
    cli: Commands, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    format_records = Printer.format

    async def fail_after_first(printer: Printer, records: list[Any], limit: None) -> list[bytes]:
        if records[0].offset:
            raise ToolError("the registry is down")
        return await format_records(printer, records, limit)

    monkeypatch.setattr(Printer, "format", fail_after_first)
    for line in (b"a\n", b"b\n"):
        cli.run("produce", name, stdin=line)
    done = cli.run("consume", name, "-g", name, "-o", "beginning", "-e", "-f", "%o", code=1)
    assert (done.out, progress(cli, name)) == ("0", (1, 1, 0))


def test_commits_pass_markers_but_no_unprinted_record(cli: Commands, name: str) -> None:
    async def write() -> None:
        async with Producer(cli.bootstrap, transactional_id=name) as producer:
            for values in ([b"0", b"1"], [b"3"]):
                async with producer.transaction():
                    await producer.send_many(name, values)

    asyncio.run(write())
    wait_until(lambda: cli.json("topics", "offsets", name)[0]["offset"] == 5)
    for way in (("-g", name), ("-o", "stored", "-X", f"group.id={name}")):
        for start, limit, printed, committed in (
            (0, ("-c", 1), "0\n", 1),
            (0, ("-c", 2), "0\n1\n", 3),
            (0, ("-c", 3), "0\n1\n3\n", 5),
            (3, ("-e",), "3\n", 5),
            (4, ("-e",), "", 5),
        ):
            move_group(cli, name, start)
            assert cli.run("consume", name, *way, *limit).out == printed
            assert progress(cli, name)[0] == committed


def test_deleted_records_are_lost_instead_of_lag(cli: Commands, name: str) -> None:
    cli.run("produce", name, stdin=b"x\n" * 10)
    move_group(cli, name, 2)
    cli.run("topics", "delete-records", name, "--before", 7)
    cli.run("consume", name, "-e", "-o", "end", "-g", name)
    assert progress(cli, name) == (2, 3, 5), "a reset to the end of the log is not committed"
    totals = cli.json("groups", "lag", name)
    assert (totals["totalLag"], totals["totalLost"]) == (3, 5)
    cli.run("groups", "reset-offsets", name, "--to-current", "--execute")
    assert progress(cli, name) == (7, 3, 0)


def test_every_time_option_takes_seconds(cli: Commands, name: str) -> None:
    now = int(time.time())
    lines = f"{now - 600}000 old\n{now}000 new\n".encode()
    cli.run("produce", name, "-f", r"%T %s\n", stdin=lines)
    assert "seconds" in cli.run("produce", name, "-f", r"%T;", stdin=b"%d;" % now, code=1).err
    when = now - 60
    assert cli.run("consume", name, "-o", f"e@{when}").out == "old\n"
    assert cli.json("topics", "offsets", name, "-t", when)[0]["offset"] == 1
    for option in ("--to-timestamp", "--to-datetime"):
        plan = cli.json("groups", "reset-offsets", name, "--topic", name, option, when)
        assert plan["offsets"][0]["after"] == 1
    assert cli.json("topics", "delete-records", name, "--before", f"@{when}")[0]["startOffset"] == 1


@pytest.mark.parametrize(
    "words",
    [
        ("consume", "look-typo", "-e"),
        ("topics", "alter", "look-typo", "-p", "3"),
        ("configs", "alter", "topic", "look-typo", "--set", "retention.ms=1"),
    ],
)
def test_a_misspelt_topic_is_an_error(cli: Commands, words: tuple[str, ...]) -> None:
    assert "look-typo does not exist" in cli.run(*words, code=1).err
    assert "look-typo" not in cli.json("topics", "list")


def test_consume_waits_for_a_topic_without_creating_it(cli: Commands) -> None:
    words = [sys.executable, "-m", "minikafka", "consume", "look-later", "-c1", "-b", cli.bootstrap]
    pipe = subprocess.PIPE
    with subprocess.Popen(words, stdout=pipe, stderr=pipe, cwd=PROJECT) as consumer:
        try:
            assert b"waiting for it" in consumer.stderr.readline()
            cli.run("topics", "create", "look-later", "-p", 1)
            cli.run("produce", "look-later", stdin=b"first\n")
            assert consumer.communicate(timeout=60)[0] == b"first\n"
        finally:
            consumer.kill()


def test_a_file_is_one_record(cli: Commands, name: str, tmp_path: Path) -> None:
    (file := tmp_path / "order.json").write_bytes(b"{\r\n}\n")
    cli.run("produce", name, "-k", "k", file, "-", stdin=b"a\nb")
    assert cli.run("consume", name, "-e", "-f", "%k=%s;").out == "k={\r\n}\n;k=a\nb;"
    assert "missing" in cli.run("produce", name, tmp_path / "missing", code=1).err
