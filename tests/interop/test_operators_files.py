"""minikafka's commands exchange offset files, plans and records with Kafka's tools and kcat."""

import json
import subprocess
from pathlib import Path

from harness.brokers.broker import RunningBroker
from harness.third_party import apache, kcat
from harness.tools.commands import Commands


def tool(broker: RunningBroker, name: str, *words: str) -> str:
    done = apache.run_tool(name, "--bootstrap-server", broker.bootstrap, *words)
    assert done.returncode == 0, done
    return done.stdout.decode()


def test_saved_offsets_both_ways(broker: RunningBroker, tmp_path: Path) -> None:
    me, saved = Commands(broker.bootstrap), tmp_path / "saved.csv"
    me.run("topics", "create", "saved", "-p", 2)
    me.run("produce", "saved", "-p", 1, stdin=b"a\nb\nc\n")
    me.run("groups", "reset-offsets", "ours", "--topic", "saved", "--to-offset", 2, "--execute")
    saved.write_text(me.run("groups", "export-offsets", "ours").out)
    reset = ("--reset-offsets", "--group", "theirs", "--from-file", str(saved))
    saved.write_text(tool(broker, "kafka-consumer-groups", *reset, "--execute", "--export"))
    me.run("groups", "reset-offsets", "again", "--from-file", saved, "--execute")
    for group in ("theirs", "again"):
        assert me.run("groups", "export-offsets", group).out == "saved,0,0\nsaved,1,2\n"


def test_plans_both_ways(broker: RunningBroker, tmp_path: Path) -> None:
    me, path = Commands(broker.bootstrap), tmp_path / "plan.json"
    me.run("topics", "create", "planned", "-p", 1)
    entry = {"topic": "planned", "partition": 0, "replicas": [0], "before": [0]}
    path.write_text(json.dumps({"version": 1, "partitions": [entry]}))
    shown = tool(
        broker, "kafka-reassign-partitions", "--reassignment-json-file", str(path), "--execute"
    )
    (way_back,) = [line for line in shown.splitlines() if line.startswith("{")]
    path.write_text(way_back)
    assert me.json("partitions", "reassign", "--from-file", path)["partitions"] == []


def test_what_kcat_prints_is_copied(broker: RunningBroker) -> None:
    me = Commands(broker.bootstrap)
    for topic in ("dumped", "restored"):
        me.run("topics", "create", topic, "-p", 2)
    value = bytes(range(256)).replace(b"\n", b"")
    headers = ("-H", "a=1", "-H", "null", "-H", "a=ü")
    me.run("produce", "dumped", "-p", 1, "-K:", "-Z", *headers, stdin=b"k:" + value + b"\ngone:\n")
    command = [kcat.executable(), "-b", broker.bootstrap, "-C", "-t", "dumped", "-e", "-q", "-J"]
    me.run("produce", "restored", "--json", stdin=subprocess.check_output(command, timeout=60))
    original, copy = (
        me.run("consume", topic, "-e", "--json").out for topic in ("dumped", "restored")
    )
    assert copy == original.replace('"dumped"', '"restored"') != ""
