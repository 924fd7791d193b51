"""Tests exports and copies with real pipes, files and signals, including the manual's recipe."""

import asyncio
import json
import os
import re
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT, new_id
from harness.brokers.cluster import RunningCluster
from harness.documents import shell_blocks
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka.cli.commands.produce import deliveries
from minikafka_client import Admin, BrokerError, ErrorCode, Producer

OLD_MS = 1_600_000_000_000
LARGE = json.dumps({"value": "x" * 3000}).encode() + b"\n"
HELD_PRODUCER = """exec 3<&0
minikafka() {
  if [ "$1" != produce ]; then command minikafka "$@"; return; fi
  { read -r first; echo "$first"; echo held >&2; read -r <&3; cat; } | command minikafka "$@"
}
"""
"""Makes `produce` stop reading after one record, until the shell's stdin is closed."""


@pytest.fixture
def cli(shared_broker):
    return Commands(shared_broker.bootstrap)


@pytest.fixture
def name(cli):
    cli.run("topics", "create", topic := f"copy{new_id()}", "-p", 1, "-c", "max.message.bytes=2000")
    return topic


@contextmanager
def shell(cli, script):
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    with subprocess.Popen(
        ["bash", "-c", script],
        cwd=PROJECT,
        env=os.environ | {"PATH": path, "MINIKAFKA_BOOTSTRAP_SERVER": cli.bootstrap},
        start_new_session=True,
        **dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE),
    ) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def test_short_write_fails_and_is_not_committed(cli, name, tmp_path):
    cli.run("produce", name, stdin=b"x" * 1500)
    line = f"consume {name} -e -o stored -X group.id={name} -X auto.offset.reset=earliest"
    script = f"ulimit -f 1; PYTHONUNBUFFERED=1 python -Bm minikafka {line} > {tmp_path}/out"
    with shell(cli, script) as process:
        assert (b"too large" in process.stderr.read(), process.wait()) == (True, 1)
    assert cli.run(*line.split()).out == "x" * 1500 + "\n"


def test_signal_ends_a_blocked_write(cli, name):
    cli.run("produce", name, stdin=b"x" * 1500)
    with shell(cli, f"exec minikafka consume {name} -f {'%s' * 1000}") as process:
        process.stdout.read(1)
        process.terminate()
        assert (process.wait(), process.stderr.read()) == (143, b"")


@pytest.mark.parametrize("ending", [b"", b"malformed\n"])
def test_produce_names_the_first_rejected_line(cli, name, monkeypatch, ending):
    monkeypatch.setattr(deliveries, "_RECORDS_MAX", 2)
    lines = (b"{}" + b" " * 100_000 + b"\n\n") * 5 + LARGE + b"{}\n" + LARGE + ending
    errors = cli.run("produce", name, "--json", stdin=lines, code=1).err
    assert "MESSAGE_TOO_LARGE" in errors
    assert "again from line 11," in errors
    assert ("record 14" in errors) == bool(ending)


@pytest.mark.parametrize(("line", "code"), [(b'{"topic": "a b"}', 1), (b'{"timestamp": -5}', 2)])
def test_produce_names_a_line_that_it_cannot_send(cli, name, line, code):
    first = b'{"topic": "%b", "value": "a"}\n' % name.encode()
    target = [] if b"topic" in line else [name]
    done = cli.run("produce", *target, "--json", stdin=first + line, code=code)
    assert ("record 2: " in done.err, cli.run("consume", name, "-e").out) == (True, "a\n")


def test_produce_reports_a_rejection_while_its_input_is_idle(cli, name):
    with shell(cli, f"minikafka produce {name}") as process:
        process.stdin.write(b"small\n" + LARGE)
        process.stdin.flush()
        assert (b"again from line 2," in process.stderr.read(), process.wait()) == (True, 1)


def test_produce_reports_a_rejection_that_follows_a_signal(cli, name, monkeypatch):
    async def interrupt(*_):
        signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()

    monkeypatch.setattr(deliveries.Deliveries, "trim", interrupt)
    done = cli.run("produce", name, "-X", "linger.ms=60000", stdin=LARGE, code=1)
    assert "again from line 1," in done.err


@pytest.mark.parametrize(
    ("configs", "warning"),
    [
        ("retention.ms=1000", "retention.ms"),
        ("cleanup.policy=compact,delete", "retention.ms"),
        ("retention.ms=-1 retention.bytes=5", "retention.bytes"),
        ("retention.ms=-1", ""),
        ("cleanup.policy=compact", ""),
        ("message.timestamp.type=LogAppendTime", ""),
        ("", "could not be read"),
    ],
)
def test_produce_warns_once_of_retention(cli, monkeypatch, configs, warning):
    async def deny(*_, **__):
        raise BrokerError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)

    cli.run("topics", "create", name := f"copy{new_id()}", *(f"-c{c}" for c in configs.split()))
    if not configs:
        monkeypatch.setattr(Admin, "describe_configs", deny)
    lines = b'{"key": "k", "value": "v", "timestamp": %d}\n' % OLD_MS * 9
    errors = cli.run("produce", name, "--json", "--copy", stdin=lines).err
    assert (warning in errors, errors.count("\n")) == (True, bool(warning))


KEYS = b"".join(b"%d:v\n" % number for number in range(30))


def places(cli, topic):
    return sorted(set(cli.run("consume", topic, "-e", "-f", r"%k@%p\n").out.split()))


def export_for(cli, source_count, target_count, lines=KEYS):
    """Fill a new topic, create a target, and return both names and the export."""
    cli.run("topics", "create", source := f"copy{new_id()}", "-p", source_count)
    cli.run("topics", "create", target := f"copy{new_id()}", "-p", target_count)
    cli.run("produce", source, "-K:", stdin=lines)
    return source, target, cli.run("consume", source, "-e", "--json").out.encode()


@pytest.mark.parametrize(("source_count", "target_count"), [(2, 4), (3, 2), (4, 2), (3, 3), (3, 1)])
def test_a_copy_splits_no_key(cli, source_count, target_count):
    _, target, lines = export_for(cli, source_count, target_count)
    copy = ("produce", target, "--json", "--copy")
    if source_count % target_count:
        refusal = cli.run(*copy, stdin=lines, code=1).err
        assert ("remove the partition numbers" in refusal, places(cli, target)) == (True, [])
        lines = re.sub(rb'"partition": [0-9]*, ', b"", lines)
    cli.run(*copy, stdin=lines)
    copied = places(cli, target)
    cli.run("produce", target, "-K:", stdin=KEYS)
    assert (len(copied), places(cli, target)) == (30, copied)


def test_a_copy_may_keep_or_choose_its_partitions(cli):
    source, target, lines = export_for(cli, 2, 3)
    cli.run("produce", target, "--json", "--copy", "--keep-partitions", stdin=lines)
    assert places(cli, target) == places(cli, source)
    cli.run("produce", target, "--json", "--copy", "-p", 2, stdin=lines)
    assert sum(each.endswith("@2") for each in places(cli, target)) == 30


def test_a_copy_without_keys_or_a_known_source_is_not_refused(cli):
    _, target, lines = export_for(cli, 2, 3, b"no key\n")
    for unknown in (f"{target}-gone", "not a name"):
        lines += json.dumps({"topic": unknown, "partition": 1, "key": "k"}).encode() + b"\n"
    cli.run("produce", target, "--json", "--copy", stdin=lines)
    assert "k@1" in places(cli, target)
    assert f"{target}-gone" not in cli.run("topics", "list").out


def test_dry_run_deletes_no_topic(cli, name):
    assert cli.json("topics", "delete", "--regex", f"{name}.*", "--dry-run") == [name]
    assert cli.run("topics", "delete", name, "typo", "--dry-run", code=1).out == f"{name}\n"
    assert cli.json("topics", "delete", name, "typo", "--dry-run", "--if-exists") == [name]


async def fill(bootstrap):
    async def send(producer, topic):
        for n in range(150):
            value = b"%-20000d" % n if n % 10 else None
            key, headers = b"\xff%d" % (n % 100), [("n", b"%d" % n)]
            producer.post(topic, value, key=key, headers=headers, timestamp_ms=OLD_MS + n)
        await producer.flush()

    async with Producer(bootstrap) as producer:
        for _ in range(2):
            await send(producer, "compacted")
    async with Producer(bootstrap, transactional_id="source") as producer:
        for is_aborted in (False, True, False):
            with suppress(InterruptedError):
                async with producer.transaction():
                    await send(producer, "transactional")
                    if is_aborted:
                        raise InterruptedError


def content(cli, topic, *words):
    lines = cli.run("consume", topic, "-e", "--json", *words).out.splitlines()
    records = [json.loads(line) | {"topic": None, "offset": None} for line in lines]
    configs = cli.json("configs", "describe", "topic", topic, "--all")["configs"]
    return sorted(records, key=lambda r: r["partition"]), {c["name"]: c["value"] for c in configs}


@pytest.mark.slow
def test_recipe_survives_a_slow_reader_and_a_dead_broker(tmp_path):
    (recipe,) = shell_blocks("reference/cli.md", "Producing and consuming records")
    topics = {"compacted": "cleanup.policy=compact", "transactional": "retention.ms=-1"}
    settings = {"transaction.state.log.num.partitions": "1"}
    committed = ("--isolation", "read_committed")
    with RunningCluster(tmp_path, settings=settings) as cluster:
        cli = Commands(cluster.bootstrap)
        for topic, config in topics.items():
            nodes = "0:1:2,0:2:1"
            sizes = ("-c", "max.message.bytes=3000000", "-c", "min.compaction.lag.ms=7")
            cli.run("topics", "create", topic, "--replica-assignment", nodes, "-c", config, *sizes)
        asyncio.run(fill(cluster.bootstrap))
        wait_until(lambda: len(content(cli, "transactional", *committed)[0]) == 300)
        scripts = [HELD_PRODUCER + recipe.replace("orders", topic) for topic in topics]
        with shell(cli, scripts[0]) as first, shell(cli, scripts[1]) as second:
            for process in (first, second):
                assert b"held\n" in process.stderr
            cluster.nodes[0].kill()
            # The commands give up on a partition that has no leader for five seconds.
            wait_until(
                lambda: not cli.run("topics", "offsets", *topics, code=None).code, timeout_s=90
            )
            for process in (first, second):
                errors = process.communicate()[1]
                assert (process.returncode, b"retention" in errors) == (0, False), errors
        for topic in topics:
            records, configs = content(cli, f"{topic}-copy")
            assert len(records) == 300
            assert (records, configs) == content(cli, topic, *committed)


@pytest.mark.parametrize("failing", ["create", "consume", "produce", "none"])
def test_recipe_fails_if_any_command_does(cli, tmp_path, failing):
    (recipe,) = shell_blocks("reference/cli.md", "Producing and consuming records")
    (program := tmp_path / "minikafka").write_text(
        f'#!/bin/sh\n[ "$1" != {failing} ] && [ "$2" != {failing} ]\n'
    )
    program.chmod(0o700)
    with shell(cli, f"PATH={tmp_path}:$PATH\n{recipe}") as process:
        assert (process.wait() == 0) == (failing == "none")
