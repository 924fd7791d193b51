"""Tests the commands' confirmation prompts and their messages about unknown names."""

import asyncio
import os
import pty
import signal
import subprocess
import sys
from uuid import uuid4

import pytest
from harness.brokers.broker import PROJECT, RunningBroker
from harness.tools.commands import Commands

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
        ("delete", "--set retention.ms=9000000001", False),
        ("delete", "--set retention.ms=1000 --yes", False),
        ("delete", "--delete retention.bytes --set segment.ms=1000", False),
        ("compact", "--set cleanup.policy=delete --set retention.ms=-1", False),
        ("compact,delete", "--subtract cleanup.policy=delete", False),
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


def test_only_a_valid_change_of_the_retention_asks(cli: Commands) -> None:
    alter = "configs", "alter", "broker", "--set"
    done = cli.answering("n", *alter, "log.retention.ms=9000000000")
    assert (done.code, "each topic that inherits it" in done.err) == (1, True)
    assert cli.answering("n", *alter, "log.retention.ms=9000000000", "--validate-only").code == 0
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
