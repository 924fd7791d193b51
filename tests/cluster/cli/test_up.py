"""Tests `minikafka up` as a subprocess: starting brokers, restarting a killed one, and stopping."""

import json
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.brokers.broker import PROJECT
from harness.protocol.peer import Peer
from harness.third_party.clients import ConfluentKafka, Keyed
from harness.tools.commands import Commands, captured
from harness.waiting import wait_until

from minikafka.cli.commands.up import supervisor
from minikafka.cli.commands.up.command import plan
from minikafka.cli.commands.up.directory import prepare_directory
from minikafka.cli.commands.up.supervisor import Supervised
from minikafka.cli.main import main
from minikafka.protocol.messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
)
from minikafka.runtime.memory_limit import memory_limit
from minikafka.runtime.ports import CAN_RESERVE_PORTS, is_port_taken, is_port_unused
from minikafka_client import NewTopic
from minikafka_client.blocking import Admin

PATIENCE_S = 60


class Up:
    """A running `minikafka up` process and the lines that it has printed."""

    def __init__(self, *words: str, cwd: Path = PROJECT) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-P", "-m", "minikafka.cli.main", "up", *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            cwd=cwd,
        )
        self.lines: list[str] = []
        self._listening = threading.Thread(target=self._listen, daemon=True)
        self._listening.start()

    def _listen(self) -> None:
        assert self.process.stdout is not None
        with self.process.stdout:
            for line in self.process.stdout:
                self.lines.append(line.rstrip())

    def wait(self, condition: Callable[[], object]) -> None:
        def is_met() -> bool:
            if condition():
                return True
            assert self.process.poll() is None, self.lines
            return False

        wait_until(is_met, what=lambda: f"a condition, with the output {self.lines}")

    def wait_for_line(self, pattern: str) -> re.Match[str]:
        self.wait(lambda: any(re.search(pattern, line) for line in self.lines))
        return next(found for line in self.lines if (found := re.search(pattern, line)))

    @property
    def addresses(self) -> str:
        return self.wait_for_line(r"listens? on (\S+); data in")[1]

    def pids(self) -> list[int]:
        children = subprocess.check_output(["pgrep", "-P", str(self.process.pid)])
        return list(map(int, children.split()))

    def end(self, number: int = signal.SIGTERM) -> int:
        self.process.send_signal(number)
        return self.exit_status()

    def exit_status(self) -> int:
        """Wait until the process has exited and `lines` holds all of its output."""
        status = self.process.wait(PATIENCE_S)
        self._listening.join()
        return status


@pytest.fixture
def start() -> Iterator[Callable[..., Up]]:
    """Yield a function that starts `minikafka up`. Leftover brokers are killed afterwards."""
    started: list[Up] = []

    def begin(*words: str, cwd: Path = PROJECT) -> Up:
        started.append(Up(*words, cwd=cwd))
        return started[-1]

    yield begin
    for up in started:
        if up.process.poll() is None:
            up.process.send_signal(signal.SIGTERM)
            time.sleep(0.3)
            up.end()


def in_sync(address: str, topic: str) -> list[int]:
    host, _, port = address.partition(":")
    with Peer(host, int(port)) as peer:
        answer = peer.call(MetadataRequest(topics=[MetadataRequestTopic(name=topic)]), 12)
    (described,) = answer.topics
    return sorted(described.partitions[0].isr_nodes) if described.partitions else []


@pytest.mark.slow
@pytest.mark.parametrize("brokers", [1, 3])
def test_killed_broker_is_restarted_and_keeps_its_data(
    brokers: int, start: Callable[..., Up], tmp_path: Path
) -> None:
    words = ("--brokers", str(brokers), "--dev", "--port", "0", "--data", str(tmp_path))
    up = start(*words)
    addresses = up.addresses
    assert addresses.count(",") == brokers - 1
    records = [Keyed(b"%d" % number, b"first") for number in range(100)]
    client = ConfluentKafka()
    client.produce(addresses, "kept", records)
    everybody = list(range(1, brokers + 1))
    first = addresses.split(",")[0]
    up.wait(lambda: in_sync(first, "kept") == everybody)

    victim = up.pids()[-1]
    os.kill(victim, signal.SIGKILL)
    up.wait_for_line(rf"broker \d+ \(pid {victim}\) was killed by SIGKILL; restarting")
    up.wait_for_line(r"broker \d+ is back")
    up.wait(lambda: in_sync(first, "kept") == everybody)
    assert up.end() == 0

    again = start(*words)
    stored = client.read(again.addresses, "kept")
    assert [Keyed(each.key, each.value) for each in stored] == records
    assert again.end(signal.SIGINT) == 0


@pytest.mark.skipif(not CAN_RESERVE_PORTS, reason="only Linux can reserve ports")
def test_port_stays_reserved_while_its_broker_is_down(start: Callable[..., Up]) -> None:
    up = start("--dev", "--brokers=1", "--port=0")
    host, port = up.addresses.split(":")
    up.process.send_signal(signal.SIGSTOP)  # This postpones the restart.
    try:
        os.kill(up.pids()[0], signal.SIGKILL)
        wait_until(lambda: not is_port_taken(host, int(port)))
        assert not is_port_unused(host, int(port))
    finally:
        up.process.send_signal(signal.SIGCONT)
    up.wait_for_line("broker 1 is back")
    assert up.end() == 0


def test_up_exits_when_a_broker_cannot_start(start: Callable[..., Up], tmp_path: Path) -> None:
    up = start("--brokers", "1", "--data", str(tmp_path), "--override", "num.partitions=no")
    assert up.exit_status() == 2
    assert any("num.partitions" in line for line in up.lines), up.lines


def test_each_node_gets_its_share_of_the_memory(start: Callable[..., Up], tmp_path: Path) -> None:
    limit = memory_limit()
    assert limit is not None
    assert start("--brokers", "2", "--dev", "--port", "0", "--data", str(tmp_path)).addresses
    line = f"the memory limit is {limit.size_bytes >> 21} MiB (minikafka.memory.limit.bytes)"
    wait_until(lambda: all(line in (tmp_path / f"broker-{n}.log").read_text() for n in (1, 2)))


def test_changing_the_number_of_voters_is_rejected(
    start: Callable[..., Up], tmp_path: Path
) -> None:
    (tmp_path / "broker-1").mkdir()
    (tmp_path / "broker-1/meta.properties").write_text(
        "version=1\ncluster.id=abc\nnode.id=1\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ\n"
    )
    up = start("--brokers", "3", "--port", "0", "--data", str(tmp_path))
    assert up.exit_status() == 1
    assert any("voters 1 to 1" in line for line in up.lines), up.lines


def test_modules_in_the_working_directory_are_not_imported(
    start: Callable[..., Up], tmp_path: Path
) -> None:
    for name in ("queue", "token", "minikafka"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit(7)")
    up = start("--dev", "--brokers=1", "--port=0", cwd=tmp_path)
    assert up.addresses
    assert up.end() == 0


async def test_other_output_does_not_make_a_broker_ready(tmp_path: Path) -> None:
    broker = Supervised(1, "", [sys.executable, "-c", "print('ready')"], str(tmp_path / "log"))
    _, status = await broker.run(lambda: pytest.fail("the broker was reported as ready"))
    assert status == 0


@pytest.mark.parametrize(
    ("name", "reason"), [("Acme, Inc", "contains a comma"), ("caf\udce9", "is not valid UTF-8")]
)
def test_new_directory_that_log_dirs_cannot_hold_is_refused(
    name: str, reason: str, tmp_path: Path
) -> None:
    done = captured(lambda: main(["up", "--port=0", f"--data={tmp_path / name / 'cluster'}"]), b"")
    assert done.code == 1
    assert reason in done.err
    assert not list(tmp_path.iterdir())


def test_existing_directory_with_a_comma_keeps_its_records(
    start: Callable[..., Up], tmp_path: Path
) -> None:
    project = tmp_path / "Acme, Inc"
    (project / "cluster").mkdir(parents=True)
    # Earlier releases prepared the directory like this, without checking its path.
    prepare_directory(project / "cluster", plan(1, 9092), {})
    for count in (1, 2):
        up = start("--brokers=1", "--port=0", cwd=project)
        commands = Commands(up.addresses)
        assert f"the records are in {tmp_path}/Acme and {project}/Inc/cluster." in up.lines[0]
        commands.run("produce", "kept", stdin=b"record\n")
        assert commands.run("consume", "kept", "-e", "-o", "beginning").out == "record\n" * count
        assert up.end() == 0


def test_broker_refuses_a_temporary_directory_with_a_comma(tmp_path: Path) -> None:
    (temporary := tmp_path / "Acme, Inc").mkdir()
    listeners = "listeners=PLAINTEXT://127.0.0.1:0"
    done = subprocess.run(
        [sys.executable, "-m", "minikafka.broker", "--dev", f"--override={listeners}"],
        capture_output=True,
        text=True,
        cwd=tmp_path,
        env=os.environ | {"TMPDIR": str(temporary)},
        timeout=PATIENCE_S,
    )
    assert (done.returncode, "contains a comma" in done.stderr) == (2, True)
    assert list(tmp_path.rglob("*")) == [temporary]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "racks"),
    [
        (("--console",), ["A", "B", "C", "A"]),
        (("--console", "--override", "broker.rack=mine"), ["mine"] * 4),
        (("--brokers", "4"), [None] * 4),
    ],
)
def test_only_the_console_of_a_test_cluster_brings_racks(
    start: Callable[..., Up], words: tuple[str, ...], racks: list[str | None]
) -> None:
    up = start("--faults", "--port", "0", *words)
    bootstrap = json.loads(up.wait_for_line('{"event": "ready".*')[0])["bootstrap"]
    host, _, port = bootstrap.split(",")[0].partition(":")
    with Peer(host, int(port)) as peer:
        brokers = peer.call(MetadataRequest(topics=[]), 12).brokers
    assert {each.node_id: each.rack for each in brokers} == dict(enumerate(racks, 1))


def test_variables_are_named_and_yield_to_overrides(start, tmp_path, monkeypatch):
    variables = {
        "KAFKA_NUM_PARTITIONS": "5",
        "KAFKA_MINIKAFKA_METRICS_PORT": "none",
        "KAFKA_BOOTSTRAP_SERVERS": "other:1",
        "KAFKA_CREATE_TOPICS": "made:1:1",
        "KAFKA_LOG_DIRS": str(tmp_path / "other"),
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    words = "--dev --brokers 1 --port 0 --metrics-port 0 --override num.partitions=2"
    up = start(*words.split())
    host, _, port = up.addresses.partition(":")
    assert up.wait_for_line(r"settings: (.*)\. Unset")[1] == "KAFKA_CREATE_TOPICS, KAFKA_LOG_DIRS"
    assert up.wait_for_line(r"data in (.*)\. Press")[1] == variables["KAFKA_LOG_DIRS"]
    assert (tmp_path / "other/meta.properties").exists()
    up.wait(lambda: in_sync(up.addresses, "new"))
    with Peer(host, int(port)) as peer:
        answer = peer.call(MetadataRequest(topics=[MetadataRequestTopic(name="new")]), 12)
    assert len(answer.topics[0].partitions) == 2


def test_a_warning_that_cannot_be_written_does_not_prevent_the_start(monkeypatch):
    monkeypatch.setenv("KAFKA_NUM_PARTITIONS", "5")
    words = "-m minikafka up --dev --brokers 1 --port 0 --exit-with-stdin"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with (
        open(os.devnull, "rb") as read_only,
        subprocess.Popen([sys.executable, *words.split()], stderr=read_only, **pipes) as up,
    ):
        assert b"1 broker listens" in up.stdout.readline()
        up.communicate()
    assert up.returncode == 0


def test_a_variable_that_stops_the_brokers_is_named(start, monkeypatch):
    monkeypatch.setenv("KAFKA_COMPRESSION_TYPE", "none")
    up = start("--dev", "--brokers", "1", "--port", "0")
    assert up.exit_status() == 2
    assert "settings: KAFKA_COMPRESSION_TYPE. " in up.lines[0]


@pytest.mark.slow
def test_restarted_cluster_is_announced_when_every_broker_knows_the_leaders(
    start: Callable[..., Up], tmp_path: Path
) -> None:
    words = ("--dev", "--port=0", "--data", str(tmp_path))
    up = start(*words)
    with Admin(up.addresses) as admin:
        admin.create_topic(NewTopic("single", assignments={0: [1], 1: [2], 2: [3]}))
    assert up.end() == 0
    for address in start(*words).addresses.split(","):
        host, _, port = address.partition(":")
        with Peer(host, int(port)) as peer:
            (topic,) = peer.call(MetadataRequest(topics=None), 12).topics
        assert sorted(each.leader_id for each in topic.partitions) == [1, 2, 3]


async def test_announcement_waits_for_a_broker_whose_metadata_lags(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The second broker lists only itself in its first two responses."""
    listed = {1: [2], 2: [1, 1, 2]}

    async def open_channel(host: str, port: int, **_: object) -> SimpleNamespace:
        async def call(*_: object) -> MetadataResponse:
            assert capsys.readouterr().out == ""
            return MetadataResponse(brokers=[MetadataResponseBroker()] * listed[port].pop(0))

        return SimpleNamespace(call=call, close=lambda: None)

    monkeypatch.setattr(supervisor, "open_channel", open_channel)
    brokers = [Supervised(each, f"127.0.0.1:{each}", [], "") for each in listed]
    await supervisor.Supervisor(brokers, "data")._announce()
    assert listed == {1: [], 2: []}
    assert "2 brokers listen" in capsys.readouterr().out
