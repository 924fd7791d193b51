"""Tests how `consume --key` combines with the other options, and with keys that are encoded."""

import json
from base64 import b64encode

import pytest
from harness.brokers.broker import new_id
from harness.tools.commands import Commands

START_MS = 1_700_000_000_000
RECORDS = [
    (0, "a", '{"n": 0}'),
    (0, "ab", "a"),
    (0, None, "a"),
    (0, "a", '{"n": 3}'),
    (0, "A", "not JSON"),
    (1, "", "a"),
    (1, "a", None),
    (1, "é\\n" * 40, "long"),
]
"""The partition, key and value of each record. Its index is its time."""


@pytest.fixture(scope="module")
def cli(shared_broker):
    return Commands(shared_broker.bootstrap)


def new_topic(cli, *records):
    cli.run("topics", "create", topic := f"keys{new_id()}", "-p", 2, "-c", "retention.ms=-1")
    cli.run("produce", topic, "--json", stdin="\n".join(map(json.dumps, records)).encode())
    return topic


@pytest.fixture(scope="module")
def topic(cli):
    records = (
        {"partition": partition, "key": key, "value": value, "timestamp": START_MS + index}
        for index, (partition, key, value) in enumerate(RECORDS)
    )
    return new_topic(cli, *records)


@pytest.mark.parametrize(
    ("line", "indexes"),
    [
        ("--key a", [0, 3, 6]),
        ("--key ab --key A", [1, 4]),
        (f"--key {RECORDS[7][1]}", [7]),
        ("--key a -p 1", [6]),
        ("--key a -p 0 -c 1", [0]),
        ("--key a -o 1", [3, 6]),
        ("--key a -o -2", [3, 6]),
        (f"--key a -o s@{START_MS + 1}", [3, 6]),
        (f"--key a -o s@{START_MS + 1} -o e@{START_MS + 6}", [3]),
        (f"--key a -o e@{START_MS + 100}", [0, 3, 6]),
        ("--key a --filter n>0", [3]),
        ("--key a --search 3", [3]),
    ],
)
def test_key_selects_among_the_records_that_the_other_options_cover(cli, topic, line, indexes):
    done = cli.run("consume", topic, "-e", "-f", "%T ", *line.split())
    assert (sorted(int(each) - START_MS for each in done.out.split()), done.err) == (indexes, "")


def test_count_ends_a_read_without_an_end(cli, topic):
    assert cli.run("consume", topic, "--key", "a", "-p", 0, "-c", 2).out == '{"n": 0}\n{"n": 3}\n'


def test_tombstones_are_printed(cli, topic):
    words = ("consume", topic, "-e", "--key", "a", "-p", 1)
    assert (cli.run(*words).out, cli.run(*words, "-Z").out) == ("\n", "NULL\n")
    assert cli.json(*words)["value"] is None


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("--key a -g g", "cannot be combined"),
        ("--key a --share g", "cannot be combined"),
        ("--key a -o stored -X group.id=g", "cannot be combined"),
        ("--key=", "must not be empty"),
    ],
)
def test_bad_combination_is_a_usage_error(cli, topic, line, message):
    assert message in cli.run("consume", topic, "-e", *line.split(), code=2).err


def test_filter_finds_an_empty_key(cli, topic):
    assert cli.run("consume", topic, "-e", "--filter", "key=''", "-f", "%p %o").out == "1 0"


@pytest.mark.parametrize(
    ("key", "note"),
    [
        ("a" + "é" * 99, f"like a{'é' * 79}\n"),
        ('"7"', 'looks like "7"'),
        ('{"id":7}', 'looks like {"id":7}'),
        (None, "none of them has"),
    ],
)
def test_no_match_shows_a_stored_key(cli, key, note):
    done = cli.run("consume", new_topic(cli, {"key": key}), "-e", "--key", 7)
    assert (done.out, "matched none of 1 record;" in done.err, note in done.err) == ("", True, True)


def test_binary_keys_warn_and_fail_a_read_without_a_match(cli):
    number = {"key": {"base64": b64encode((7).to_bytes(8)).decode()}, "value": "number"}
    consume = ("consume", new_topic(cli, {"key": "8", "value": "text"}, number), "-e")
    done = cli.run(*consume, "--key", 7, code=1)
    assert (done.out, "--filter 'key = 7'" in done.err) == ("", True)
    assert cli.run(*consume, "--filter", "key = 7").out == "number\n"
    assert cli.run(*consume, "--key", 8)[1:] == ("text\n", done.err)


def test_json_key_does_not_hide_a_framed_key_in_its_batch(cli):
    topic = new_topic(cli, *({"partition": 0, "key": key} for key in ("{}", "\0\0\0\0\1\2a")))
    assert "some keys are binary" in cli.run("consume", topic, "-e", "--key", "a", code=1).err


def test_binary_key_is_found_by_its_bytes(cli):
    topic = new_topic(cli, {"key": {"base64": "/wE="}, "value": "found"})
    assert cli.run("consume", topic, "-e", "--key", "\udcff\1")[1:] == ("found\n", "")
