"""Tests what the comparison with Kafka's tools in tests/interop cannot: the written files, signals,
pipes, `cub`, and the options that Kafka has removed.
"""

import os
import pty
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import redirect_stdout
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT, Listener, RunningBroker, free_port, listener_settings
from harness.tools.commands import Done, captured
from harness.waiting import TIMEOUT_S, wait_until

from minikafka.cli.commands.scripts.command import launchers
from minikafka.cli.main import main as minikafka
from minikafka.scripts.connecting import start_within
from minikafka.scripts.main import main
from minikafka.scripts.perf_statistics import SentRecords
from minikafka.scripts.topic_descriptions import passed_filters
from minikafka_client import PartitionInfo, Reassignment, Timeout

PLAIN_LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "PYTHONPATH": f"{PROJECT}{os.pathsep}{PROJECT / 'clients'}",
    # A health check inherits these from the broker, and they break Kafka's own tools.
    "JMX_PORT": "9999",
    "KAFKA_OPTS": "-javaagent:/absent.jar",
}


def script(line: str, stdin: bytes = b"", code: int = 0) -> Done:
    done = captured(lambda: main(line.split()), stdin)
    assert done.code == code, done
    return done


@pytest.fixture(scope="module")
def secured_port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def address(tmp_path_factory: pytest.TempPathFactory, secured_port: int) -> Iterator[str]:
    broker = RunningBroker(tmp_path_factory.mktemp("broker"))
    broker.configure(
        {
            **listener_settings(broker, Listener("SECURED", secured_port, "SASL_PLAINTEXT")),
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.secured.plain.sasl.jaas.config": f'{PLAIN_LOGIN} user_app="secret";',
        }
    )
    with broker:
        yield broker.bootstrap


@pytest.fixture(scope="module")
def scripts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("scripts") / "with space"
    for _ in range(2):  # The command may replace its own files.
        assert captured(lambda: minikafka(["scripts", str(directory)])).code == 0
    return directory


def test_kafkas_own_scripts_are_not_overwritten(tmp_path: Path) -> None:
    (tmp_path / "kafka-topics.sh").write_text("#!/bin/bash\n")
    done = captured(lambda: minikafka(["scripts", str(tmp_path)]))
    assert done.code == 1
    assert "kafka-topics.sh; nothing was written" in done.err
    assert [each.read_text() for each in tmp_path.iterdir()] == ["#!/bin/bash\n"]


def test_windows_also_gets_batch_files() -> None:
    files = launchers(r"C:\100% Python\python.exe", windows=True)
    assert files["cub.bat"].endswith(
        '@"C:\\100%% Python\\python.exe" -P -m minikafka.scripts cub %*\r\n'
    )
    assert "cub.bat" not in launchers(sys.executable, windows=False)


def test_sample_settings_never_replace_a_file(tmp_path: Path) -> None:
    config = tmp_path / "config"
    for words in ([f"{tmp_path}/tools"], [f"{tmp_path}/bin", "--no-config"]):
        assert captured(lambda words=words: minikafka(["scripts", *words])).code == 0
    config.mkdir()  # Neither command has created it.
    (config / "server.properties").write_text("mine")
    (config / "producer.properties").symlink_to(tmp_path / "absent")
    assert captured(lambda: minikafka(["scripts", f"{tmp_path}/bin"])).code == 0
    assert (config / "server.properties").read_text() == "mine"
    assert not (tmp_path / "absent").exists()
    # The package has a copy of the repository's file, because a wheel does not contain config/.
    copy = (config / "kraft/reconfig-server.properties").read_text()
    assert copy == (PROJECT / "config/server.properties").read_text()


def test_a_shared_bin_gets_sample_settings_only_in_the_working_directory(tmp_path, monkeypatch):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/pip").touch()
    assert captured(lambda: minikafka(["scripts", f"{tmp_path}/bin"])).code == 0
    assert not (tmp_path / "config").exists()
    monkeypatch.chdir(tmp_path)
    assert captured(lambda: minikafka(["scripts", "bin"])).code == 0
    assert (tmp_path / "config/server.properties").exists()


def test_sample_settings_that_cannot_be_written_are_only_reported(tmp_path):
    (tmp_path / "config").touch()
    done = captured(lambda: minikafka(["scripts", f"{tmp_path}/bin"]))
    assert done.code == 0
    assert "could not be written" in done.err


@pytest.mark.parametrize(
    ("file", "option"),
    [
        ("config/server.properties", "--standalone"),
        pytest.param("config/kraft/server.properties", "", marks=pytest.mark.slow),
    ],
)
def test_kafkas_quickstart(tmp_path: Path, file: str, option: str) -> None:
    """The working directory has a module that must not replace the standard library's."""
    (tmp_path / "asyncio.py").write_text("raise SystemExit(9)")
    assert captured(lambda: minikafka(["scripts", f"{tmp_path}/bin"])).code == 0
    port, controller = free_port(), free_port()
    text = (tmp_path / file).read_text()
    (tmp_path / file).write_text(
        text.replace(":9092", f":{port}").replace(":9093", f":{controller}")
        + "offsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n"
    )
    steps = f"""
        KAFKA_CLUSTER_ID="$(bin/kafka-storage.sh random-uuid)"
        bin/kafka-storage.sh format {option} -t $KAFKA_CLUSTER_ID -c {file} >&2
        bin/kafka-server-start.sh {file} >&2 &
        trap "kill $!; wait" EXIT
        where="--topic quickstart-events --bootstrap-server 127.0.0.1:{port}"
        bin/kafka-topics.sh --create $where
        bin/kafka-topics.sh --describe $where | cut -f 3,4
        echo "This is my first event" | bin/kafka-console-producer.sh $where
        bin/kafka-console-consumer.sh --from-beginning --max-messages 1 $where
    """
    done = subprocess.run(
        ["sh", "-ec", steps], cwd=tmp_path, env=ENVIRONMENT, capture_output=True, text=True
    )
    assert done.stdout.splitlines() == [
        "Created topic quickstart-events.",
        "PartitionCount: 1\tReplicationFactor: 1",
        "Partition: 0\tLeader: 1",
        "This is my first event",
    ], done.stderr


async def test_a_script_waits_longer_than_one_connection_attempt() -> None:
    class SlowCluster:
        attempts = 0

        async def start(self) -> None:
            self.attempts += 1
            if self.attempts < 3:
                raise Timeout("no broker yet")

    await start_within(SlowCluster(), 1000 * TIMEOUT_S)
    with pytest.raises(Timeout):
        await start_within(SlowCluster(), 0)


def test_exit_statuses_without_a_broker(tmp_path: Path) -> None:
    nowhere, impatient = f"127.0.0.1:{free_port()}", tmp_path / "client.properties"
    impatient.write_text("default.api.timeout.ms=50")
    listing = f"kafka-topics --bootstrap-server {nowhere} --list --command-config {impatient}"
    assert "Timed out waiting for a node assignment" in script(listing, code=1).out
    assert "found only 0" in script(f"cub kafka-ready -b {nowhere} 1 0", code=1).err
    consumer = f"kafka-console-consumer --bootstrap-server {nowhere} --topic t --timeout-ms 50"
    assert "TimeoutException" in script(consumer).err
    producer = f"kafka-console-producer --bootstrap-server {nowhere} --topic t --max-block-ms 50"
    assert "TimeoutException" in script(f"{producer} --sync", b"lost\n", code=1).err


def test_health_checks(address: str) -> None:
    script(f"cub kafka-ready -b {address} 1 60")
    assert "Expected 2 brokers" in script(f"cub kafka-ready 2 1 -b {address}", code=1).err
    one_is_down = f"127.0.0.1:{free_port()},{address},127.0.0.1:{free_port()}"
    assert script(f"kafka-broker-api-versions --bootstrap-server {one_is_down}").out.startswith(
        address
    )


def test_options_that_kafka_has_removed(address: str) -> None:
    script(f"kafka-console-producer --broker-list {address} --topic old", b"a\nb\n")
    offsets = f"kafka-run-class kafka.tools.GetOffsetShell --broker-list {address} --topic old"
    assert script(f"{offsets} --time -1 --offsets 1").out == "old:0:2\n"
    consumer = f"kafka-console-consumer --new-consumer --bootstrap-server {address} --whitelist ol."
    assert script(f"{consumer} --from-beginning --max-messages 2").out == "a\nb\n"


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("kafka-topics --zookeeper zookeeper:2181 --list", "use --bootstrap-server"),
        ("kafka-topics --list --bootstrap-server", "bootstrap-server requires an argument"),
        ("kafka-get-offsets --bootstrap-server nowhere", "nowhere"),
        ("kafka-console-producer --topic t --bootstrap-server nowhere", "nowhere"),
        ("kafka-console-consumer --topic t --bootstrap-server nowhere", "nowhere"),
        ("kafka-run-class kafka.tools.MirrorMaker", "kafka.tools.MirrorMaker is not supported"),
        ("kafka-console-consumer --topic t --formatter my.Format", "my.Format is not supported"),
        ("kafka-console-consumer --topic t --key-deserializer my.Key", "my.Key is not supported"),
        ("kafka-console-producer --topic t --line-reader my.Lines", "my.Lines is not supported"),
        ("kafka-cluster unregister-controller --id 1", "unregister-controller is not supported"),
        ("kafka-storage format -t id -c absent --no-such", "--no-such"),
        ("kafka-server-start -daemon server.properties", "-daemon is not supported"),
        ("cub kafka-ready 1 1 -z zookeeper:2181", "-z is not supported"),
        ("cub zk-ready zookeeper:2181 1", "zk-ready"),
    ],
)
def test_an_unsupported_option_is_named(line: str, named: str) -> None:
    done = script(line, code=1)
    assert (done.out, named in done.err) == ("", True), done


def committed(address: str, group: str) -> list[str]:
    table = script(f"kafka-consumer-groups --bootstrap-server {address} --describe --group {group}")
    return [row.split()[3] for row in table.out.splitlines()[2:]]


def test_consumer_commits_what_it_has_printed(scripts: Path, address: str) -> None:
    where = ["--bootstrap-server", address, "--topic", "piped"]
    script(f"kafka-console-producer {' '.join(where)}", b"one\ntwo\n")
    consumer = [scripts / "kafka-console-consumer", *where, "--from-beginning", "--group"]
    reading, writing = os.pipe()
    os.close(reading)
    closed = subprocess.run([*consumer, "unread"], stdout=writing, env=ENVIRONMENT)
    os.close(writing)
    assert (closed.returncode, committed(address, "unread")) == (0, ["0"])
    with subprocess.Popen(
        [*consumer, "stopped"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=ENVIRONMENT
    ) as running:
        assert running.stdout is not None
        assert running.stdout.read(8) == b"one\ntwo\n"
        running.send_signal(signal.SIGINT)
        assert running.communicate()[1] == b"Processed a total of 2 messages\n"
    assert (running.returncode, committed(address, "stopped")) == (130, ["2"])


def test_an_anchored_pattern_does_not_warn(scripts: Path, address: str) -> None:
    at = f"--bootstrap-server {address}"
    for topic in "anchor", "anchored":
        script(f"kafka-console-producer {at} --topic {topic}", topic.encode())
    words = f"{at} --include ^anchor --from-beginning --max-messages 1".split()
    done = subprocess.run(
        [scripts / "kafka-console-consumer", *words], capture_output=True, env=ENVIRONMENT
    )
    assert (done.stdout, done.stderr) == (b"anchor\n", b"Processed a total of 1 messages\n")


def test_tombstones_and_unreadable_records(address: str) -> None:
    where = f"--bootstrap-server {address} --topic numbers"
    script(f"kafka-console-producer {where} --property null.marker=-", b"-\nbad\n\0\0\0\7\n")
    consumer = (
        f"kafka-console-consumer {where} --from-beginning --max-messages 3 "
        "--value-deserializer org.apache.kafka.common.serialization.IntegerDeserializer"
    )
    assert script(consumer, code=1).out == "null\n"
    assert script(f"{consumer} --skip-message-on-error").out == "null\n7\n"


def test_missing_partition_changes_no_offset(address: str) -> None:
    script(f"kafka-console-producer --bootstrap-server {address} --topic single", b"a\n")
    groups = f"kafka-consumer-groups --bootstrap-server {address} --group careful"
    script(f"{groups} --reset-offsets --topic single --to-latest --execute")
    reset = script(f"{groups} --reset-offsets --topic single:0,7 --to-earliest --execute")
    assert "single-7: no such partition" in reset.out
    assert "UnknownTopicOrPartition" in script(f"{groups} --delete-offsets --topic single:7").out
    assert committed(address, "careful") == ["1"]


def test_login_from_a_jaas_file(
    address: str, secured_port: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "client").write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n")
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={tmp_path}/jaas")
    for password, code in (("secret", 0), ("wrong", 1)):
        login = f'{PLAIN_LOGIN} username="app" password="{password}";'
        (tmp_path / "jaas").write_text(f"KafkaClient {{ {login} }};")
        script(f"cub kafka-ready -b 127.0.0.1:{secured_port} -c {tmp_path}/client 1 60", code=code)


def test_acls_are_removed_only_after_a_yes(tmp_path: Path) -> None:
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
    }
    with RunningBroker(tmp_path, settings) as broker:
        acls = f"kafka-acls --bootstrap-server {broker.bootstrap} --topic a --topic b"
        script(f"{acls} --add --allow-principal User:app")
        assert "use --force" in script(f"{acls} --remove", code=1).err
        script(f"{acls} --remove", b"n\ny\n")
        left = wait_until(lambda: script(f"{acls} --list").out, lambda out: "name=b" not in out)
        assert "name=a" in left


@pytest.mark.parametrize(
    ("leader", "isr", "adding", "expected"),
    [
        (1, (1, 2, 3), [], set()),
        (1, (1, 2), [], {"under-replicated", "at-min-isr"}),
        (1, (1, 2), [3], {"at-min-isr"}),
        (1, (1,), [], {"under-replicated", "under-min-isr"}),
        (-1, (), [], {"under-replicated", "under-min-isr", "unavailable"}),
    ],
)
def test_filters_of_describe(
    leader: int, isr: tuple[int, ...], adding: list[int], expected: set[str]
) -> None:
    state = PartitionInfo(0, leader, 0, (1, 2, 3), isr, ())
    move = Reassignment([1, 2, 3], adding, []) if adding else None
    assert passed_filters(state, move, min_isr=2) == {f"{name}-partitions" for name in expected}


def test_isr_filters_cap_the_minimum_at_the_replica_count() -> None:
    state = PartitionInfo(0, 1, 0, (1,), (1,), ())
    assert passed_filters(state, None, min_isr=2) == {"at-min-isr-partitions"}


def end_offsets(where: str) -> list[int]:
    return [int(line.split(":")[2]) for line in script(f"kafka-get-offsets {where}").out.split()]


def test_partitioners_of_the_console_producer(address: str, tmp_path: Path) -> None:
    where = f"--bootstrap-server {address} --topic spread"
    script(f"kafka-topics {where} --create --partitions 3")
    setting = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"
    (tmp_path / "file").write_text(setting)
    producer = f"kafka-console-producer {where} --property parse.key=true"
    spellings = (
        f"--producer-property {setting}",
        f"--command-property {setting} --sync",
        f"--producer.config {tmp_path}/file --batch-size 0",
    )
    for runs, option in enumerate(spellings, 1):
        assert script(f"{producer} {option}", b"k\tv\n" * 9).err == ""
        assert end_offsets(where) == [3 * runs] * 3
    lines = b"".join(b"%d\tv\n" % key for key in range(9))
    script(f"{producer} --command-property partitioner.ignore.keys=true", lines)
    assert sorted(end_offsets(where)) == [9, 9, 18]
    custom = script(f"{producer} --command-property partitioner.class=com.example.Mine", lines)
    assert "partitioner.class is ignored" in custom.err
    assert sum(end_offsets(where)) == 45
    assert "set it with --command-property" in script(f"{producer} --property {setting}").err


def test_perf_tests_count_what_was_written_and_read(address: str) -> None:
    where = f"--bootstrap-server {address} --topic measured"
    producer = f"kafka-producer-perf-test {where} --throughput -1 --record-size 1024 --num-records"
    tuning = "--producer-props acks=1 buffer.memory=100000"
    *_, total, steady = script(f"{producer} 600 --warmup-records 50 {tuning}").out.splitlines()
    assert total.startswith("600 records sent")
    assert steady.startswith("550 steady state records sent")
    refused = script(f"{producer} 2 --command-property max.request.size=600")
    assert refused.out.startswith("0 records sent")
    assert "RecordTooLargeException" in refused.err
    assert end_offsets(where) == [600]

    done = script(
        f"kafka-consumer-perf-test {where} --messages 512 --hide-header --threads 1 --group perf "
        "--command-property group.id=application"
    )
    assert done.out.split(", ")[2:5:2] == ["0.5000", "512"]
    assert "--threads is ignored" in done.err
    groups = f"kafka-consumer-groups --bootstrap-server {address}"
    assert " 512 " in script(f"{groups} --describe --group perf").out
    assert "application" not in script(f"{groups} --list").out


@pytest.mark.slow
def test_consumer_perf_test_ends_at_its_timeout_if_the_broker_dies(scripts, tmp_path):
    with RunningBroker(tmp_path) as broker:
        where = f"--bootstrap-server {broker.bootstrap} --topic t"
        script(f"kafka-console-producer {where}", b"one\n")
        script(f"kafka-consumer-groups {where} --group g --reset-offsets --to-earliest --execute")
        options = (
            f"{where} --messages 2 --hide-header --show-detailed-stats --reporting-interval 1 "
            "--group g --command-property auto.commit.interval.ms=600000"
        )
        command = [scripts / "kafka-consumer-perf-test", *options.split()]
        with subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.PIPE) as process:
            assert process.stdout.readline().split(b", ")[4] == b"1"
            broker.kill()
            assert process.stdout.read().startswith(b"WARNING: Exiting before")
        assert process.returncode == 0


def test_latency_percentiles() -> None:
    sent = SentRecords(began_s=1)
    for latency_ms in reversed(range(1000)):
        sent.add(1 << 20, latency_ms)
    assert sent.summary(now_s=3) == (
        "1000 records sent, 500.000000 records/sec (500.00 MB/sec), 499.50 ms avg latency, "
        "999.00 ms max latency, 500 ms 50th, 950 ms 95th, 990 ms 99th, 999 ms 99.9th."
    )


def test_control_characters_are_escaped_only_on_a_terminal(address: str) -> None:
    def on_terminal(line: str) -> str:
        ours, theirs = pty.openpty()
        with os.fdopen(theirs, "w") as terminal, redirect_stdout(terminal):
            assert main(line.split()) == 0
            os.write(theirs, b"\0")
            shown = b""
            while not shown.endswith(b"\0"):
                shown += os.read(ours, 4096)
        os.close(ours)
        return shown[:-1].decode()

    at = f"--bootstrap-server {address}"
    quotas = f"kafka-configs {at} --entity-type clients"
    name = "é\x1b[2J\x9b\u200b"  # An invisible character would let one name pass for another.
    script(f"{quotas} --entity-name {name} --alter --add-config producer_byte_rate=9999")
    assert name in script(f"{quotas} --describe").out
    assert r"é\x1b[2J\x9b\u200b" in on_terminal(f"{quotas} --describe")
    script(f"kafka-console-producer {at} --topic escapes", b"a\t\x1b]0;b\x07\n")
    consume = f"kafka-console-consumer {at} --topic escapes --partition 0 --offset 0"
    assert on_terminal(f"{consume} --max-messages 1") == "a\t\\x1b]0;b\\x07\r\n"
