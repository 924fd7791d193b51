"""Runs the opening promise of guarantees.md from a plain `pip install`, without any setting.

`tests/test_promises.py` checks that these tests quote every word of it.
"""

import json
import select
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from harness.project_files import ROOT
from harness.promises import needs, shows
from operating.plain_machine import COMMANDS, TIMEOUT_S, address_of, finish, running

pytestmark = needs("root")

SDK = f"python -I {shlex.quote(str(Path(__file__).with_name('default_programs.py')))}"
CLIENTS = {"command": "minikafka", "sdk": SDK}
KILLED = -signal.SIGKILL
SESSION_S = 9
"""After this time, the controller gives up on a broker."""

on_any_cluster = pytest.mark.parametrize("kind", COMMANDS)
on_one_node_and_three = pytest.mark.parametrize("kind", ["one node", "up"])


@pytest.fixture(scope="module")
def installation(tmp_path_factory):
    venv = tmp_path_factory.mktemp("venv")
    subprocess.run([sys.executable, "-m", "venv", venv], check=True)
    subprocess.run([venv / "bin/python", "-I", "-m", "pip", "install", "-q", ROOT], check=True)
    return venv


@pytest.fixture
def machine(kind, installation, tmp_path):
    with running(kind, installation, tmp_path) as started:
        yield started


def has_output(process, timeout_s):
    return bool(select.select([process.stdout], [], [], timeout_s)[0])


def next_line(process):
    assert has_output(process, TIMEOUT_S), process.args[-1]
    return process.stdout.readline().decode().strip()


def config_of(machine, topic, key):
    lines = machine.run(f"minikafka configs describe topic {topic} --key {key} --json")
    (config,) = json.loads("".join(lines))["configs"]
    return config["value"]


def store_each_kind(machine):
    """Have records, offset commits and a transaction acknowledged."""
    for name, client in CLIENTS.items():
        machine.run(f"seq 3 | {client} produce {name}")
        assert machine.run(f"{client} consume {name} -e -g {name}") == ["1", "2", "3"]
    machine.run(f"printf '%s\\n' paid commit | {SDK} transact payments")


def assert_kept_and_working(machine):
    for name, client in CLIENTS.items():
        machine.run(f"echo 4 | {client} produce {name}")
        assert machine.run(f"{client} consume {name} -e") == ["1", "2", "3", "4"]
        assert machine.run(f"{client} consume {name} -e -g {name}") == ["4"]
    machine.run(f"printf '%s\\n' refunded commit | {SDK} transact payments")
    assert machine.run("minikafka consume payments -e") == ["paid", "refunded"]
    # The cluster has yet to create this topic, and the internal topic of queues.
    machine.run("echo job | minikafka produce jobs")
    assert machine.run("minikafka consume jobs --share workers -e") == ["job"]


@shows(
    "What holds by default",
    "`minikafka-broker` starts one node, and `minikafka up` three.",
    "Nodes listen only on 127.0.0.1, except in the container image.",
)
@on_any_cluster
def test_the_nodes_listen_only_on_loopback(machine):
    listeners = machine.listeners()
    assert {address.rpartition(":")[0] for address in listeners} == {"127.0.0.1"}
    assert len(set(listeners.values())) == len(machine.node_ids)


@shows(
    "What holds by default",
    "A new cluster, the SDK and the `minikafka` command keep these promises without any setting, "
    "except in the cases below.",
    "An acknowledged record, offset commit or transaction survives `kill -9` of all nodes.",
    "It also survives a power failure.",
)
@on_any_cluster
def test_what_is_acknowledged_survives_a_kill_of_all_nodes(machine):
    """`make power-cuts` cuts the power. This shows that users get the flushing that it tests."""
    store_each_kind(machine)
    for topic in ("payments", "__consumer_offsets", "__transaction_state"):
        assert config_of(machine, topic, "flush.messages") == "1"
    machine.kill_nodes(*machine.node_ids)
    machine.start_nodes()
    assert_kept_and_working(machine)


@shows(
    "What holds by default",
    "Three nodes keep all of these, and keep working, if one is lost with its disk.",
)
@pytest.mark.parametrize(
    ("kind", "node_id"), [("by hand", 1), ("by hand", 2), ("by hand", 3), ("up", 1)]
)
def test_three_nodes_survive_the_loss_of_any_one(machine, node_id):
    store_each_kind(machine)
    machine.lose_with_disk(node_id)
    assert_kept_and_working(machine)


@shows("What holds by default", "One of them alone acknowledges nothing.")
@pytest.mark.parametrize("kind", ["up", "by hand"])
def test_one_of_three_nodes_acknowledges_nothing(machine):
    producer = machine.spawn(f"{SDK} acknowledge orders")
    producer.stdin.write(b"first\n")
    assert next_line(producer) == "first"
    # The kills also take the quorum, so the minimum matters only for followers that lag.
    assert config_of(machine, "orders", "min.insync.replicas") == "2"
    (leader,) = machine.run("minikafka topics describe orders | awk '$1 == \"0\" {print $2}'")
    machine.kill_nodes(*(each for each in machine.node_ids if each != int(leader)))
    producer.stdin.write(b"second\n")
    command = machine.spawn(
        f"echo third | minikafka produce orders -b {address_of(int(leader))} && echo third"
    )
    assert not has_output(producer, SESSION_S + 1)
    assert not has_output(command, 0)
    machine.start_nodes()
    assert (finish(producer), finish(command)) == (["second"], ["third"])


@shows(
    "What holds by default",
    "A producer stores each record once, and in order within its partition, even if a node is "
    "killed.",
)
@on_one_node_and_three
def test_a_producer_stores_each_record_once_and_in_order(machine):
    numbers = "for ((n = 0; ; n += 20)); do [ -e stop ] && break; seq $n $((n + 19)); done"
    producers = [
        machine.spawn(f"{numbers} | tee {name}.sent | {client} produce {name}")
        for name, client in CLIENTS.items()
    ]

    def wait_for_new_records():
        for name in CLIENTS:
            machine.run(f"until minikafka consume {name} -o end -c 1; do sleep 1; done")

    for node_id in machine.node_ids:
        wait_for_new_records()
        machine.kill_nodes(node_id)
        machine.start_nodes()
    wait_for_new_records()
    machine.run("touch stop")
    for name, producer in zip(CLIENTS, producers, strict=True):
        finish(producer)
        machine.run(f"minikafka consume {name} -e | cmp - {name}.sent")


@shows(
    "What holds by default", "If a record fails, the SDK raises and `produce` exits with status 1."
)
@on_one_node_and_three
def test_a_failed_record_reaches_the_program(machine):
    """Only the broker knows that this topic needs keys, so the record fails after it was queued."""
    machine.run("minikafka topics create table -c cleanup.policy=compact")
    machine.run("echo keyless | minikafka produce table", status=1)
    for method, error in (
        ("send", "BrokerError"),
        ("submit", "RecordsLost"),
        ("post", "RecordsLost"),
    ):
        lines = machine.run(f"echo keyless | {SDK} produce table {method} 2>&1", status=1)
        assert any(line.partition(":")[0].endswith(error) for line in lines), lines


@shows(
    "What holds by default",
    "A consumer group starts at the oldest record, and skips none.",
    "After a failure, it can receive a record twice.",
)
@on_one_node_and_three
def test_a_group_skips_no_record(machine):
    machine.run("seq 3 | minikafka produce orders")
    command = machine.spawn("exec minikafka consume orders -g command")
    program = machine.spawn(f"exec {SDK} crash_in_group orders sdk 2")
    assert [next_line(command) for _ in range(3)] == ["1", "2", "3"]
    command.kill()
    assert finish(program, KILLED) == ["1", "2"]
    machine.run("echo 4 | minikafka produce orders")
    command, program = (
        machine.spawn(f"{client} consume orders -e -g {name}") for name, client in CLIENTS.items()
    )
    assert "1234".endswith("".join(again := finish(command))), again
    assert again[-1] == "4"
    assert finish(program) in (["1", "2", "3", "4"], ["2", "3", "4"])


@shows(
    "What holds by default",
    "Consumers and queues receive a transaction's records only if it commits.",
    "A queue starts at its oldest job.",
)
@on_one_node_and_three
def test_readers_receive_only_committed_records(machine):
    producer = machine.spawn(f"{SDK} transact orders")
    producer.stdin.write(b"first\ncommit\naborted\n")
    assert [next_line(producer), next_line(producer)] == ["open", "open"]
    readers = [
        machine.spawn(f"{client} consume orders -c 2 {option}")
        for name, client in CLIENTS.items()
        for option in (f"-g group-{name}", f"--share queue-{name}")
    ]
    assert [next_line(each) for each in readers] == ["first"] * 4
    producer.stdin.write(b"abort\nsecond\ncommit\n")
    finish(producer)
    assert [finish(each) for each in readers] == [["second"]] * 4
    for client in CLIENTS.values():
        assert machine.run(f"{client} consume orders -e") == ["first", "second"]


@shows("What holds by default", "It delivers an unfinished job up to five times.")
@on_one_node_and_three
def test_a_queue_delivers_an_unfinished_job_five_times(machine):
    machine.run("echo poison | minikafka produce jobs")
    for _ in range(5):
        assert machine.run(f"exec {SDK} crash_in_queue jobs workers", KILLED) == ["poison"]
    machine.run("echo next | minikafka produce jobs")
    assert machine.run("minikafka consume jobs --share workers -e") == ["next"]
