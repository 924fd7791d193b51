"""Tests the commands as subprocesses with pipes, against a real broker."""

import errno
import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import PROJECT, RunningBroker, Software, free_port_for_up, target
from harness.waiting import wait_until

from minikafka.runtime.ports import is_port_taken

COMMAND = [sys.executable, "-m", "minikafka.cli.main"]
DEADLINE_S = 60
WEIRD = [
    {"key": None, "value": None, "headers": []},
    {"key": "", "value": "", "headers": [["h", ""], ["h", None], ["", "x"]]},
    {"key": "ключ", "value": 'a\n"b"\t', "headers": [["raw", {"base64": "//4="}]]},
    {"key": {"base64": "AP8="}, "value": {"base64": "gIE="}, "headers": []},
]

Done = subprocess.CompletedProcess[bytes]


class Tools:
    """Runs commands as subprocesses with the broker's address in their environment."""

    def __init__(self, broker: RunningBroker) -> None:
        self.environment = {**os.environ, "MINIKAFKA_BOOTSTRAP_SERVER": broker.bootstrap}

    def run(self, *words: str, stdin: bytes = b"", code: int = 0) -> Done:
        done = subprocess.run(
            [*COMMAND, *words],
            input=stdin,
            capture_output=True,
            timeout=DEADLINE_S,
            check=False,
            cwd=PROJECT,
            env=self.environment,
        )
        assert done.returncode == code, (words, done.returncode, done.stderr.decode())
        return done

    def shell(self, line: str) -> Done:
        """Run `python -m` with the words and redirections in `line`, and with buffered output."""
        return subprocess.run(
            ["sh", "-c", f'exec "$0" -m {line}', sys.executable],
            capture_output=True,
            timeout=DEADLINE_S,
            env=self.environment | {"PYTHONUNBUFFERED": ""},
        )

    def out(self, *words: str) -> str:
        return self.run(*words).stdout.decode()

    def json(self, *words: str) -> Any:
        return json.loads(self.out(*words, "--json"))

    def start(self, *words: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [*COMMAND, *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd=PROJECT,
            env=self.environment,
        )


@pytest.fixture
def tools(shared_broker: RunningBroker) -> Tools:
    return Tools(shared_broker)


# --- records


def test_lines_are_produced_and_consumed(tools: Tools) -> None:
    tools.run("topics", "create", "cli-lines", "-P", "1")
    lines = b"".join(b"line %d\n" % number for number in range(20_000))
    done = tools.run("produce", "cli-lines", "-z", "gzip", "-X", "linger.ms=5", stdin=lines)
    assert (done.stdout, done.stderr) == (b"", b"")
    done = tools.run("consume", "cli-lines", "-e")
    assert done.stdout == lines
    assert done.stderr == b""
    assert tools.run("consume", "cli-lines", "-o", "-2", "-e").stdout == lines[-22:]
    some = tools.out("consume", "cli-lines", "-o", "100", "-c", "2", "-f", r"%t-%p@%o=%s;")
    assert some == "cli-lines-0@100=line 100;cli-lines-0@101=line 101;"


def test_keys_headers_and_nulls(tools: Tools) -> None:
    tools.run("topics", "create", "cli-keys", "-P", "1")
    tools.run("produce", "cli-keys", "-K:", "-Z", "-H", "a=1", "-H", "n", stdin=b"k1:v:1\nk2:\n\n")
    shown = tools.out("consume", "cli-keys", "-e", "-Z", "-f", r"%k=%s %K %S %h\n")
    assert shown == "k1=v:1 2 3 a=1,n=NULL\nk2=NULL 2 -1 a=1,n=NULL\nNULL=NULL -1 -1 a=1,n=NULL\n"
    tools.run(
        "produce", "cli-keys", "-f", r"%T %k|%s;", stdin=b"1760000000000 a|b;1760000000001 |;"
    )
    shown = tools.out("consume", "cli-keys", "-o", "3", "-e", "-f", r"%T %k|%s;")
    assert shown == "1760000000000 a|b;1760000000001 |;"


def test_json_round_trip(tools: Tools) -> None:
    tools.run("topics", "create", "cli-json", "-P", "2")
    sent = [
        {"topic": "cli-json", "partition": 1, "timestamp": 1760000000000 + number, **record}
        for number, record in enumerate(WEIRD)
    ]
    stdin = b"".join(json.dumps(record).encode() + b"\r\n\n" for record in sent)
    tools.run("produce", "--json", stdin=b"\xef\xbb\xbf" + stdin)
    shown = tools.out("consume", "cli-json", "-e", "--json").splitlines()
    assert [json.loads(line) for line in shown] == [
        {**record, "offset": offset} for offset, record in enumerate(sent)
    ]
    times = ("-o", "s@1760000000001", "-o", "e@1760000000003")
    assert tools.out("consume", "cli-json", "-p", "1", *times, "-f", "%o ") == "1 2 "


def test_invalid_input_and_unknown_partitions_exit_with_status_1(tools: Tools) -> None:
    tools.run("topics", "create", "cli-bad", "-P", "1")
    stdin = b'{"value": "good"}\n{"vlaue": "bad"}\n{"value": "never"}\n'
    done = tools.run("produce", "cli-bad", "--json", stdin=stdin, code=1)
    assert done.stderr.startswith(b"minikafka produce: record 2: unknown field 'vlaue';")
    assert tools.out("consume", "cli-bad", "-e") == "good\n"
    tools.run("produce", "cli-bad", "-p", "7", stdin=b"x\n", code=1)
    large = b"x" * 1_100_000 + b"\n"
    done = tools.run("produce", "cli-bad", "-X", "batch.size=2000000", stdin=large, code=1)
    assert b"MESSAGE_TOO_LARGE" in done.stderr or b"RECORD_LIST_TOO_LARGE" in done.stderr
    assert done.stderr.count(b"\n") == 1


def test_consume_exits_silently_when_stdout_is_closed(tools: Tools) -> None:
    tools.run("topics", "create", "cli-pipe", "-P", "1")
    tools.run("produce", "cli-pipe", stdin=b"0123456789\n" * 200_000)
    with tools.start("consume", "cli-pipe") as consumer:
        assert consumer.stdout is not None
        assert consumer.stderr is not None
        assert consumer.stdout.readline() == b"0123456789\n"
        consumer.stdout.close()
        assert consumer.wait(DEADLINE_S) == 128 + signal.SIGPIPE
        assert consumer.stderr.read() == b""


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["minikafka storage random-uuid", "minikafka.scripts kafka-storage random-uuid"]
)
@pytest.mark.parametrize(("output", "code"), [("/dev/full", errno.ENOSPC), ("&-", errno.EBADF)])
def test_output_that_cannot_be_written_is_one_error(tools, command, output, code):
    if output == "/dev/full" and sys.platform != "linux":
        pytest.skip("only Linux has this device")
    done = tools.shell(f"{command} >{output}")
    (line,) = done.stderr.decode().splitlines()
    assert (done.returncode, line.endswith(os.strerror(code))) == (1, True)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /dev/full")
@pytest.mark.parametrize(
    ("line", "errors"),
    [
        ("minikafka version >/dev/full", 1),
        ("minikafka completion bash >&-", 1),
        ("minikafka topics --help >/dev/full", 1),
        ("minikafka.scripts kafka-topics --version >/dev/full", 1),
        ("minikafka.scripts kafka-topics --version >&-", 0),
    ],
)
def test_help_or_version_that_cannot_be_written(tools, line, errors):
    done = tools.shell(line)
    assert (done.returncode, len(done.stderr.splitlines())) == (errors, errors)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /dev/full")
def test_a_message_that_cannot_be_written_changes_no_status(tools, tmp_path):
    (path := tmp_path / "client.properties").write_text("no.such.key=1")
    assert b"is ignored" in tools.shell(f"minikafka topics list -F {path}").stderr
    assert tools.shell(f"minikafka topics list -F {path} 2>/dev/full").returncode == 0
    assert tools.shell("minikafka topics list -X no.such.key=1 2>/dev/full").returncode == 2
    assert tools.shell("minikafka topics list --no-such-option 2>/dev/full").returncode == 2
    up = "minikafka up --dev --faults --brokers 1 --console --console-port 0"
    assert tools.shell(f"{up} -- test /dev/stderr -ef /dev/full 2>/dev/full").returncode == 0
    assert tools.shell("minikafka.broker --no-such-option 2>/dev/full").returncode == 2


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /dev/full")
def test_a_container_starts_although_its_warning_cannot_be_written(tools):
    tools.environment |= {"ZOO_MY_ID": "1", "PATH": f"{Path(sys.executable).parent}:{os.defpath}"}
    line = "minikafka start-container --version"  # The broker receives this option.
    assert b"minikafka-start: warning" in tools.shell(line).stderr
    done = tools.shell(f"{line} 2>/dev/full")
    assert (done.returncode, done.stdout) == (0, tools.run("version").stdout)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /dev/full")
def test_a_script_does_its_work_although_its_warning_cannot_be_written(tools, tmp_path):
    (path := tmp_path / "client.properties").write_text("no.such.key=1")
    server = tools.environment["MINIKAFKA_BOOTSTRAP_SERVER"]
    line = f"minikafka.scripts kafka-topics --bootstrap-server {server} --command-config {path}"
    assert tools.shell(f"{line} --create --topic cli-full 2>/dev/full").returncode == 0
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as pipe:
        words = [sys.executable, "-m", *line.split(), "--create", "--topic", "cli-broken"]
        subprocess.run(words, stdout=pipe, stderr=pipe, timeout=DEADLINE_S, check=True)
    assert b"is ignored" in tools.shell(f"{line} --list").stderr
    wait_until(lambda: {"cli-full", "cli-broken"} <= set(tools.out("topics", "list").split()))


@pytest.mark.slow
@pytest.mark.parametrize(("is_shared", "status"), [(False, 0), (True, 141)])
def test_a_broken_stderr_stops_a_command_only_if_it_is_also_stdout(tmp_path, is_shared, status):
    (path := tmp_path / "unknown.txt").touch()
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as pipe:
        done = subprocess.run(
            [*COMMAND, "dump-log", "--json", path],  # It prints only a warning.
            stdout=pipe if is_shared else subprocess.DEVNULL,
            stderr=pipe,
            env=os.environ | {"PYTHONUNBUFFERED": ""},
            check=False,
        )
    assert done.returncode == status


@pytest.mark.slow
def test_a_broken_pipe_stops_a_command_although_logging_has_ignored_it(tmp_path):
    (path := tmp_path / "unknown.txt").touch()
    program = (
        "import logging, sys; from minikafka.cli.main import guard_stderr, main;"
        "guard_stderr(stops_with_stdout=True); logging.warning('lost'); sys.exit(main())"
    )
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as pipe:
        words = [sys.executable, "-c", program, "dump-log", "--json", path]
        assert subprocess.run(words, stdout=pipe, stderr=pipe, check=False).returncode == 141


@pytest.mark.slow
def test_a_closed_stream_neither_loses_records_nor_counts_as_empty(tools):
    tools.run("topics", "create", "cli-closed", "-P", "1")
    tools.run("produce", "cli-closed", stdin=b"a\n")
    export = "minikafka consume cli-closed -e -g cli-closed -X auto.offset.reset=earliest"
    for line in (f"{export} >&-", "minikafka produce cli-closed <&-"):
        done = tools.shell(line)
        assert done.returncode == 1
        assert done.stderr.decode().split(": ", 1)[1] == f"{os.strerror(errno.EBADF)}\n"
    done = tools.shell(f"{export} <&- 2>&-")
    assert (done.returncode, done.stdout) == (0, b"a\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    "server", ["broker --dev", "up --dev --brokers=1 --console --console-port=0"]
)
def test_a_server_runs_and_stops_with_closed_streams(server):
    port = free_port_for_up()
    line = f'exec "$0" -m minikafka {server} --port={port} <&- >&- 2>&-'
    with subprocess.Popen(["sh", "-c", line, sys.executable]) as process:
        try:
            wait_until(lambda: process.poll() is not None or is_port_taken("127.0.0.1", port))
            assert process.poll() is None
        finally:
            process.terminate()
        assert process.wait(DEADLINE_S) == 0


# --- groups


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_consume_commits_and_leaves_the_group_on_a_signal(
    tools: Tools, number: signal.Signals
) -> None:
    topic, group = f"cli-signal-{number}", f"cli-group-{number}"
    tools.run("topics", "create", topic, "-P", "1")
    tools.run("produce", topic, stdin=b"a\nb\n")
    consumer = tools.start("consume", topic, "-G", group, "-o", "beginning")
    assert consumer.stdout is not None
    assert [consumer.stdout.readline() for _ in range(2)] == [b"a\n", b"b\n"]
    consumer.send_signal(number)
    printed, errors = consumer.communicate(timeout=DEADLINE_S)
    assert (consumer.returncode, printed, errors) == (128 + number, b"", b"")
    (described,) = tools.json("groups", "describe", group)
    assert (described["state"], described["members"]) == ("Empty", [])
    assert [(row["offset"], row["lag"]) for row in described["offsets"]] == [(2, 0)]


@pytest.mark.slow
def test_group_offsets_are_committed_reset_and_deleted(tools: Tools) -> None:
    topic, group = "cli-reset", "cli-reset-group"
    tools.run("topics", "create", topic, "-P", "1")
    tools.run("produce", topic, stdin=b"".join(b"%d\n" % number for number in range(10)))
    from_group = ("consume", topic, "-G", group, "-o", "beginning")
    assert tools.out(*from_group, "-c", "4") == "0\n1\n2\n3\n"
    assert tools.out(*from_group, "-e") == "4\n5\n6\n7\n8\n9\n"
    reset = ("groups", "reset-offsets", group)
    assert tools.json(*reset, "--to-offset", "7")["offsets"] == [
        {"topic": topic, "partition": 0, "before": 10, "after": 7}
    ]
    assert tools.json("groups", "describe", group)[0]["offsets"][0]["offset"] == 10
    tools.run(*reset, "--shift-by", "-3", "--topic", f"{topic}:0", "--execute")
    stored = tools.out("consume", topic, "-X", f"group.id={group}", "-o", "stored", "-e")
    assert stored == "7\n8\n9\n"
    tools.run(*reset, "--to-datetime", "2001-01-01T00:00:00", "--execute")
    assert tools.json("groups", "describe", group)[0]["offsets"][0]["lag"] == 10
    assert group in [each["group"] for each in tools.json("groups", "list")]
    tools.run("groups", "delete-offsets", group, "--topic", topic)
    tools.run("groups", "delete", group)
    done = tools.run("groups", "describe", group, code=1)
    assert b"GROUP_ID_NOT_FOUND" in done.stderr


def test_offsets_of_an_active_group_cannot_be_reset(tools: Tools) -> None:
    topic, group = "cli-busy", "cli-busy-group"
    tools.run("topics", "create", topic, "-P", "2")
    tools.run("produce", topic, "-p", "1", stdin=b"x\n")
    member = tools.start("consume", topic, "-G", group, "-o", "beginning")
    assert member.stdout is not None
    assert member.stdout.readline() == b"x\n"
    (described,) = tools.json("groups", "describe", group)
    assert described["members"][0]["partitions"] == [[topic, 0], [topic, 1]]
    reset = ("groups", "reset-offsets", group, "--topic", topic, "--to-earliest", "--execute")
    assert b"has members" in tools.run(*reset, code=1).stderr
    member.kill()
    member.communicate(timeout=DEADLINE_S)


# --- topics, configs, the cluster


@pytest.mark.slow
def test_topic_is_created_altered_truncated_and_deleted(tools: Tools) -> None:
    create = ("topics", "create", "cli-life", "-P", "2", "-c", "retention.ms=60000")
    assert tools.json(*create)["partitions"] == 2
    assert b"TOPIC_ALREADY_EXISTS" in tools.run(*create, code=1).stderr
    tools.run(*create, "--if-not-exists")
    assert "cli-life" in tools.out("topics", "list").split()
    tools.run("topics", "alter", "cli-life", "-P", "3")
    (described,) = tools.json("topics", "describe", "cli-life")
    assert described["configs"] == {"retention.ms": "60000"}
    assert [each["isr"] for each in described["partitions"]] == [[0]] * 3
    tools.run("produce", "cli-life", "-p", "2", stdin=b"a\nb\nc\n")
    deleted = ("topics", "delete-records", "cli-life", "-p", "2", "--before", "2")
    assert tools.json(*deleted) == [{"topic": "cli-life", "partition": 2, "startOffset": 2}]
    earliest = tools.json("topics", "offsets", "cli-life", "-t", "earliest")
    assert [each["offset"] for each in earliest] == [0, 0, 2]
    tools.run("topics", "delete", "cli-life")
    tools.run("topics", "delete", "cli-life", "--if-exists")
    tools.run("topics", "delete", "cli-life", code=1)


def test_configs_are_altered_and_described(tools: Tools) -> None:
    tools.run("topics", "create", "cli-configs")
    topic = ("topic", "cli-configs")
    tools.run(
        "configs", "alter", *topic, "--set", "cleanup.policy=compact", "--set", "retention.ms=5"
    )
    tools.run(
        "configs", "alter", *topic, "--append", "cleanup.policy=delete", "--delete", "retention.ms"
    )
    described = tools.json("configs", "describe", *topic)["configs"]
    changed = {
        each["name"]: each["value"] for each in described if each["source"][:13] == "DYNAMIC_TOPIC"
    }
    assert changed == {"cleanup.policy": "compact,delete"}
    done = tools.run("configs", "alter", *topic, "--set", "retention.ms=abc", code=1)
    assert b"INVALID_CONFIG" in done.stderr
    broker = tools.json("configs", "describe", "broker", "0", "-k", "log.retention.hours")
    assert broker["configs"][0]["value"] == "168"


@pytest.mark.slow
def test_cluster_actions_describe_the_broker(tools: Tools, shared_broker: RunningBroker) -> None:
    described = tools.json("cluster", "describe")
    assert [(each["id"], each["port"]) for each in described["brokers"]] == [
        (0, shared_broker.port)
    ]
    features = {each["feature"]: each for each in tools.json("cluster", "features")}
    assert features["metadata.version"]["finalized"] == 33
    assert [each["nodeId"] for each in tools.json("cluster", "quorum")["voters"]] == [0]
    (directory,) = tools.json("cluster", "log-dirs")
    assert directory["path"] == str(shared_broker.log_dir)
    (versions,) = tools.json("cluster", "api-versions")
    apis = {each["api"]: each for each in versions["apis"]}
    assert apis["Produce"]["key"] == 0
    table = tools.out("cluster", "api-versions").splitlines()
    assert table[0].split() == ["broker", "api", "key", "min", "max"]


def test_unreachable_broker_gives_a_one_line_error(tools: Tools) -> None:
    quick = ("-b", "127.0.0.1:1", "-X", "socket.connection.setup.timeout.ms=300")
    done = tools.run("topics", "list", *quick, code=1)
    assert done.stderr.startswith(b"minikafka topics: could not reach a broker at 127.0.0.1:1 (")
    assert done.stderr.count(b"\n") == 1


# --- storage, and what is on disk


@pytest.mark.slow
def test_formatted_node_starts_and_its_logs_can_be_dumped(tmp_path: Path) -> None:
    broker = RunningBroker(tmp_path)
    broker.format()
    tools = Tools(broker)
    if target() is Software.MINIKAFKA:
        cluster_id = tools.out("storage", "random-uuid").strip()
        format_it = ("storage", "format", "-c", str(broker.properties_file), "-t", cluster_id)
        tools.run(*format_it)
        tools.run(*format_it, code=1)
    with broker:
        tools.run("topics", "create", "cli-dumped", "-P", "1")
        tools.run("produce", "cli-dumped", "-K:", "-z", "gzip", stdin=b"k:v\n")
        if target() is Software.MINIKAFKA:
            assert tools.json("cluster", "describe")["clusterId"] == cluster_id
        assert broker.stop() in (0, 143)
    files = [str(path) for path in sorted((broker.log_dir / "cli-dumped-0").glob("0*"))]
    shown = tools.out("dump-log", "--print-data-log", *files)
    assert "compresscodec: gzip" in shown
    assert "key: k payload: v\n" in shown
    metadata = broker.log_dir / "__cluster_metadata-0" / "00000000000000000000.log"
    shown = tools.out("dump-log", "--cluster-metadata-decoder", str(metadata))
    assert '{"type":"TOPIC_RECORD","version":0,"data":{"name":"cli-dumped"' in shown
