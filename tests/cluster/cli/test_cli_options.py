"""Tests filters, time limits, times, local Protobuf, `--like` and the choice of a partitioner."""

import json
import subprocess
import sys
import zlib

import pytest
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from harness.brokers.broker import new_id
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka_client import blocking

SHOP = """
file { name: "shop.proto" package: "shop" syntax: "proto3" dependency: "id.proto"
  message_type { name: "Order" field { name: "id" number: 1 type_name: ".shop.Id" } } }
file { name: "id.proto" package: "shop" syntax: "proto3"
  message_type { name: "Id" field { name: "n" number: 1 type: TYPE_INT32 } } }
"""


@pytest.fixture
def cli(shared_broker):
    return Commands(shared_broker.bootstrap)


@pytest.fixture
def name(cli):
    cli.run("topics", "create", topic := f"options{new_id()}", "-p", 2, "-c", "retention.ms=-1")
    return topic


@pytest.fixture
def descriptors(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    files = text_format.Parse(SHOP, FileDescriptorSet())
    (tmp_path / "shop.desc").write_bytes(files.SerializeToString())
    del files.file[1]
    (tmp_path / "part.desc").write_bytes(files.SerializeToString())
    (tmp_path / "shop.proto").write_text('syntax = "proto3";')


def test_filter_fails_if_it_can_decode_no_record(cli, name):
    consume = ("consume", name, "-e", "--filter")
    cli.run("produce", name, "-K|", "-Z", stdin=b"tombstone|\n")
    assert cli.run(*consume, "n = 5")[1:] == ("", "")
    cli.run("produce", name, stdin=b"\0\0\0\0\1\2\nplain\n")
    assert "could not decode 2 records" in cli.run(*consume, "n = 5", code=1).err
    assert cli.run(*consume, "value = plain").out == "plain\n"
    cli.run("produce", name, stdin=b'{"n": 1}\n')
    assert cli.run(*consume, "n = 5").out == ""


def test_filter_counts_matches_and_undecodable_records(cli, name):
    lines = b'a|{"n": 1}\nb|\xff\nc|{"n": 5}\nd|{"n\ne|{"n": 5, "by": "Ann"}\nf|\n'
    cli.run("produce", name, "--partition", 0, "-K|", "-Z", "-H", "source=web", stdin=lines)
    consume = ("consume", name, "-e", "-f", "%k")
    done = cli.run(*consume, "--filter", "header.source = web and n = 5")
    assert (done.out, "decode 1 record whose fields it needed" in done.err) == ("ce", True)
    assert "could not decode 2 records" in cli.run(*consume, "--filter", "n > 1").err
    assert cli.run(*consume, "--filter", "n > 1", "-c", 1).out == "c"
    assert cli.run(*consume, "--filter", "value = null")[1:] == ("f", "")
    assert cli.run(*consume, "--search", "ann", "--filter", "n > 1").out == "e"
    assert cli.run("consume", name, "--partition", 0, "-K", "=", "-c", 1).out == 'a={"n": 1}\n'


def test_filter_needs_no_extra():
    modules = "minikafka.cli.commands.consume"
    code = f"import sys; sys.modules['aiohttp'] = None; from {modules} import command, matching"
    subprocess.run([sys.executable, "-c", code], check=True)


@pytest.mark.usefixtures("descriptors")
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("consume t --filter a=", "Expected a value"),
        ("consume t --filter=", "must not be empty"),
        ("consume t --filter a=1 -g g", "cannot be combined"),
        ("consume t --search a --share g", "cannot be combined"),
        ("consume t --search a -o stored -X group.id=g", "cannot be combined"),
        *((f"consume t --timeout={each}", "duration") for each in ("", "0", "0s", "-1s", "nans")),
        ("consume t --key 7 --proto shop.desc --key-message shop.Id", "--filter 'key.id = 7'"),
        ("consume t --value-message shop.Order", "need --proto"),
        ("produce t --proto shop.desc", "needs --value-message"),
        ("produce t --proto shop.desc --value-message Order", "shop.Order"),
        ("produce t --proto shop.desc --key-message shop.Id --value-version 1", "registry"),
        ("consume t --proto absent --value-message shop.Order", "No such file"),
        ("consume t --proto part.desc --value-message shop.Order", "--include_imports"),
        ("consume t --proto shop.proto --value-message shop.Order", "--include_imports"),
        ("produce t -X partitioner=fnv1a", "consistent_random"),
    ],
)
def test_bad_option_is_a_usage_error(cli, line, message):
    assert message in cli.run(*line.split(), code=2).err


def test_timeout_fails_only_if_something_is_unmet(cli, name):
    cli.run("produce", name, stdin=b"a\n")
    assert cli.run("consume", name, "--timeout", "1m", "-c", 1).out == "a\n"
    for way in (("-c", 2), ("-c", 2, "--share", name)):
        assert "passed before" in cli.run("consume", name, "--timeout=0.3s", *way, code=1).err
    stored = ("-o", "stored", "-X", f"group.id=g{name}", "-X", "auto.offset.reset=earliest")
    done = wait_until(
        lambda: cli.run("consume", name, *stored, "--timeout=1s", code=None), lambda run: run.out
    )
    assert (done.code, cli.run("consume", name, *stored, "-e").out) == (0, "")


def test_share_export_ends_despite_an_empty_partition(cli, name):
    cli.run("produce", name, stdin=b"a\n")
    words = ("--share", name, "-e", "-o", "beginning", "--timeout", "1m")
    assert cli.run("consume", name, *words).out == "a\n"


def test_times_are_readable(cli, name):
    lines = b"1769860805250 a\n1769860800000 b\n"
    cli.run("produce", name, "-p", 0, "-f", r"%T %s\n", stdin=lines)
    assert cli.run("consume", name, "-c", 1, "-f", "%d").out == "2026-01-31T12:00:05.250Z"
    rows = cli.run("topics", "describe", "--topic", "--regex", name, "--offsets").out.splitlines()
    assert [row.split()[-3:] for row in rows[-2:]] == [
        ["0", "2", "2026-01-31T12:00:05.250Z"],
        ["0", "0", "-"],
    ]
    assert cli.json("topics", "describe", name, "--offsets")[0]["partitions"][0]["endOffset"] == 2
    assert "endOffset" not in cli.run("topics", "describe", name, "--json").out


def test_time_range_passes_markers_and_does_not_wait(cli, name):
    with blocking.Producer(cli.bootstrap, transactional_id=name) as producer:
        for number in range(4):
            with producer.transaction():
                producer.send(name, b"%d" % number, partition=0, timestamp_ms=1000 + number)
    assert cli.run("consume", name, "-o", "e@1003", "-D", "").out == "012"
    assert cli.run("consume", name, "-o", "e@9999-01-01", "-D", "").out == "0123"


def test_topic_is_created_like_another(cli):
    old, throttle = f"old{new_id()}", "leader.replication.throttled.replicas=*"
    cli.run("topics", "create", old, "-p", 3, "-c", "retention.ms=7", "-c", throttle)
    for new, words, count, retention in (("a", "", 3, "7"), ("b", "-p1 -cretention.ms=9", 1, "9")):
        cli.run("topics", "create", old + new, "--like", old, *words.split())
        (topic,) = cli.json("topics", "describe", old + new)
        assert (len(topic["partitions"]), topic["configs"]) == (count, {"retention.ms": retention})
    assert "does not exist" in cli.run("topics", "create", "c", "--like", "typo", code=1).err


@pytest.mark.usefixtures("descriptors")
def test_protobuf_needs_no_registry(cli, name):
    proto = (name, "--proto", "shop.desc", "--value-message", "shop.Order")
    both = (*proto, "--key-message", "shop.Id")
    cli.run("produce", *both, "-p0", "-K|", "-Z", stdin=b'{"n":1}|{"id":{"n":7}}\n{}|{}\n{}|\n')
    raw = ("consume", name, "-e", "-f", "%k|%S%s;")
    assert cli.run(*raw).out == (stored := "\b\1|4\n\2\b\7;|0;|-1;")
    assert cli.run("consume", *proto, "-e", "--filter", "id.n = 7").out == '{"id":{"n":7}}\n'
    lines = cli.run("consume", *both, "-e", "--json").out
    assert json.loads(lines.splitlines()[0])["key"] == {"n": 1}
    cli.run("produce", *both, "--json", stdin=lines.encode())
    assert cli.run(*raw).out == stored * 2
    assert "record 1" in cli.run("produce", *proto, stdin=b'{"typo": 1}', code=1).err
    cli.run("produce", name, stdin=b"\0\0\0\0\1\0\n\xff\xff\n")
    errors = cli.run("consume", *proto, "-e", "--filter", "id.n = 7", code=1).err
    assert "could not decode 2 records" in errors


def test_only_the_command_line_chooses_the_partitioner(cli, name, tmp_path):
    (file := tmp_path / "app.properties").write_text(setting := "partitioner=consistent_random")
    refused = cli.run("produce", name, "-K:", "-F", file, stdin=b"0:refused\n", code=2)
    assert "-X partitioner=murmur2_random" in refused.err
    assert cli.run("consume", name, "-e").out == ""
    kept = ("-F", file, "-X", "partitioner=murmur2_random")
    for value, words in (("chosen", ("-F", file, "-X", setting)), ("kept", kept), ("default", ())):
        lines = "".join(f"{n}:{value}\n" for n in range(20))
        cli.run("produce", name, "-K:", *words, stdin=lines.encode())

    def keys(value):
        return cli.run("consume", name, "-ep0", "--search", value, "-f", "%k ").out.split()

    assert keys("chosen") == [str(n) for n in range(20) if zlib.crc32(b"%d" % n) % 2 == 0]
    assert keys("chosen") != keys("kept") == keys("default")
