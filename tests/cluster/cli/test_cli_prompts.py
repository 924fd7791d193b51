"""Tests the commands' confirmation prompts and their messages about unknown names."""

import asyncio
import os
import pty
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest
from harness.brokers.broker import PROJECT, RunningBroker
from harness.tools.commands import Commands
from harness.waiting import wait_until

from minikafka.cli.main import main
from minikafka_client import Producer

DEADLINE_S = 60


@pytest.fixture(autouse=True)
def _bootstrap(shared_broker: RunningBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", shared_broker.bootstrap)


@pytest.fixture
def cli(shared_broker: RunningBroker) -> Commands:
    return Commands(shared_broker.bootstrap)


def with_topic(shared_broker: RunningBroker, name: str, values: list[bytes]) -> None:
    async def fill() -> None:
        async with Producer(shared_broker.bootstrap) as producer:
            await producer.send_many(name, values, partition=0)

    with shared_broker.connect() as wire:
        wire.create_topic(name, 1)
    asyncio.run(fill())


def on_a_terminal(answer: bytes, *words: str) -> tuple[int, str]:
    """Run a command on a terminal, and return its exit status and the terminal's output."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        [sys.executable, "-m", "minikafka", *words],
        stdin=theirs,
        stdout=subprocess.DEVNULL,
        stderr=theirs,
        cwd=PROJECT,
    )
    os.close(theirs)
    os.write(ours, answer)
    code, shown = process.wait(DEADLINE_S), b""
    while True:
        try:
            shown += os.read(ours, 4096)
        except OSError:  # The other end is closed and all output has been read.
            os.close(ours)
            return code, shown.decode()


def test_deleting_all_records_asks_for_confirmation(
    shared_broker: RunningBroker, capfd: pytest.CaptureFixture[str]
) -> None:
    with_topic(shared_broker, "people-empty", [b"a", b"b"])
    code, shown = on_a_terminal(b"n\n", "topics", "delete-records", "people-empty")
    assert code == 1
    assert "2 records, which is every record in partition 0 of people-empty. Continue?" in shown
    assert main(["topics", "offsets", "people-empty", "-t", "earliest", "--json"]) == 0
    assert '"offset": 0' in capfd.readouterr().out
    assert main(["topics", "delete-records", "people-empty", "--json"]) == 0, (
        "no terminal, no prompt"
    )
    assert '"startOffset": 2' in capfd.readouterr().out


@pytest.mark.parametrize(
    ("policy", "change", "asks"),
    [
        ("delete", "--set retention.ms=1000", True),
        ("delete", "--set retention.bytes=1000", True),
        ("delete", "--delete retention.ms", True),
        ("delete", "--set cleanup.policy=compact", True),
        ("compact", "--append cleanup.policy=delete", True),
        ("compact", "--delete cleanup.policy", True),
        ("compact", "--set retention.ms=1000", True),
        ("delete", "--set retention.ms=9000000001", False),
        ("delete", "--set retention.ms=1000 --yes", False),
        ("delete", "--delete retention.bytes --set segment.ms=1000", False),
        ("compact", "--set cleanup.policy=delete --set retention.ms=-1", False),
        ("compact,delete", "--subtract cleanup.policy=delete", False),
        ("compact, delete", "--subtract cleanup.policy=delete --set retention.bytes=1", False),
    ],
)
def test_a_config_that_can_delete_records_asks_only_on_a_terminal(
    cli: Commands, policy: str, change: str, asks: bool
) -> None:
    topic = f"people-{uuid4()}"
    configs = "-c", f"cleanup.policy={policy}", "-c", "retention.ms=9000000000"
    cli.run("topics", "create", topic, *configs)
    alter = "configs", "alter", "topic", topic, *change.split()
    before = cli.run("configs", "describe", "topic", topic).out
    done = cli.answering("n", *alter)
    assert (done.code, "Continue?" in done.err) == (int(asks), asks)
    assert (cli.run("configs", "describe", "topic", topic).out == before) == asks
    if asks:
        assert cli.run(*alter).err == ""
        assert cli.run("configs", "describe", "topic", topic).out != before


def is_asked(cli: Commands, change: str) -> bool:
    """Run `configs alter`, decline any question, and return whether there was one."""
    done = cli.answering("n", "configs", "alter", *change.split())
    assert done.code == ("Continue?" in done.err), done
    return bool(done.code)


def test_ending_a_short_retention_does_not_ask(cli: Commands) -> None:
    cli.run("topics", "create", "people-short", "-c", "retention.ms=3600000")
    assert not is_asked(cli, "topic people-short --delete retention.ms")


@pytest.mark.own_broker
def test_changes_are_compared_with_the_brokers_values(tmp_path: Path) -> None:
    settings = {"log.retention.hours": "2", "log.cleanup.policy": "compact"}
    with RunningBroker(tmp_path, settings) as node:
        cli = Commands(node.bootstrap)
        cli.run("topics", "create", "t")
        cli.run("topics", "create", "_schemas", "-c", "cleanup.policy=compact")
        for change, is_deleting in (
            ("topic t --append cleanup.policy=compact", True),  # The result includes "delete".
            ("topic t --subtract cleanup.policy=compact", True),
            ("broker --append log.cleanup.policy=compact", True),
            ("broker --set log.cleanup.policy=compact", False),
            ("broker --set log.retention.bytes=9000000000", True),
            ("broker --delete log.retention.ms --delete log.retention.bytes", False),
            ("broker --set log.retention.ms=7199999", True),
            ("broker 0 --set log.retention.ms=7199999", True),
            ("broker 0 --set log.retention.ms=7200000", False),
            ("broker 0 --delete log.retention.ms", False),
            ("broker --set log.retention.ms=7200001", False),
        ):
            assert is_asked(cli, change) == is_deleting, change
        describe = "configs", "describe", "broker", 0, "--key", "log.retention.ms"
        wait_until(lambda: "7200001" in cli.run(*describe).out)
        assert is_asked(cli, "broker --delete log.retention.ms")
        alter = "configs", "alter", "topic", "_schemas", "--set", "cleanup.policy=delete"
        done = cli.answering("y\ny", *alter)
        assert (done.code, done.err.count("Continue?")) == (0, 1)


@pytest.mark.own_broker
@pytest.mark.parametrize("obstacle", ["controller", "acl"])
def test_a_change_that_cannot_be_compared_asks_and_is_made(tmp_path: Path, obstacle: str) -> None:
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    with RunningBroker(tmp_path, settings) as node:
        cli, options = Commands(node.bootstrap), ""
        cli.run("topics", "create", "t")
        acl = "--topic", "t", "--cluster", "--operation"
        denial = *acl, "DescribeConfigs", "--deny-principal", "User:*"
        if obstacle == "controller":
            options = f"--bootstrap-controller {node.host}:{node.controller_port}"
        else:
            cli.run("acls", "add", *acl, "All", "--allow-principal", "User:*")
            cli.run("acls", "add", *denial)
            wait_until(lambda: cli.run("configs", "describe", "topic", "t", code=None).code)
        for change in (
            f"topic t --set retention.ms=9000000001 {options}",
            f"broker --set log.retention.ms=9000000002 {options}",
        ):
            assert is_asked(cli, change)
            assert cli.answering("y", "configs", "alter", *change.split()).code == 0
        if obstacle == "acl":
            cli.run("acls", "remove", *denial)
        for kind, value in (("topic t", "9000000001"), ("broker", "9000000002")):
            describe = partial(cli.run, "configs", "describe", *kind.split(), code=None)
            wait_until(lambda: value in describe().out)  # noqa: B023  # It is called in this iteration.


def test_only_a_valid_change_of_the_retention_asks(cli: Commands) -> None:
    alter = "configs", "alter", "broker", "--set"
    done = cli.answering("n", *alter, "log.retention.ms=500000000")
    assert (done.code, "each topic that inherits it" in done.err) == (1, True)
    assert cli.answering("n", *alter, "log.retention.ms=500000000", "--validate-only").code == 0
    assert "log.retention.ms" not in cli.run("configs", "describe", "broker").out
    done = cli.answering("n", *alter, "log.retention.ms=soon")
    assert (done.code, "Continue?" in done.err) == (1, False)


def test_idle_consumer_exits_when_stdout_is_closed(shared_broker: RunningBroker) -> None:
    with_topic(shared_broker, "people-head", [b"a"])
    consumer = subprocess.Popen(
        [sys.executable, "-m", "minikafka", "consume", "people-head"],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        cwd=PROJECT,
    )
    assert consumer.stdout is not None
    assert consumer.stderr is not None
    assert consumer.stdout.readline() == b"a\n"
    consumer.stdout.close()
    assert consumer.wait(DEADLINE_S) == 128 + signal.SIGPIPE
    assert consumer.stderr.read() == b""
    consumer.stderr.close()


def test_delete_continues_after_an_unknown_topic(
    shared_broker: RunningBroker, capfd: pytest.CaptureFixture[str]
) -> None:
    for name in ("people-a", "people-b"):
        with_topic(shared_broker, name, [])
    assert main(["topics", "delete", "people-a", "people-nosuch", "people-b"]) == 1
    message = capfd.readouterr().err
    assert "people-nosuch" in message
    assert "deleted: people-a, people-b" in message
    assert main(["topics", "list"]) == 0
    assert not {"people-a", "people-b"} & set(capfd.readouterr().out.split())


@pytest.mark.parametrize(
    "words", [["configs", "describe", "broker", "9"], ["cluster", "log-dirs", "--broker", "9"]]
)
def test_unknown_broker_id_is_reported(words: list[str], capfd: pytest.CaptureFixture[str]) -> None:
    assert main(words) == 1
    hint = " (for a controller, use --bootstrap-controller)" if words[0] == "configs" else ""
    message = f"minikafka {words[0]}: there is no broker 9; the brokers are 0{hint}\n"
    assert capfd.readouterr().err == message


def test_arguments_in_the_style_of_other_tools_are_accepted(
    shared_broker: RunningBroker, capfd: pytest.CaptureFixture[str]
) -> None:
    create = "topics --create --topic people-habit --partitions 1 --config retention.ms=5"
    assert main(["-b", shared_broker.bootstrap, *create.split()]) == 0
    assert main(["topics", "describe", "--topic", "people-habit"]) == 0
    assert "retention.ms=5" in capfd.readouterr().out
    assert main(["consume", "-t", "people-habit", "--from-beginning", "-n", "1", "-e"]) == 0
    assert capfd.readouterr() == ("", "")
