"""Runs the ten commands of docs/operating/security.md in a shell, changing only the ports."""

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT, free_port, reserve_port

pytestmark = pytest.mark.own_broker

AFTERWARDS = """
minikafka topics describe orders --json -F admin.properties > orders.json
minikafka configs describe topic orders --all --json -F admin.properties > configs.json
minikafka consume orders -e -f 'read: %s\\n' -F alice.properties
minikafka topics create wages -F alice.properties || echo "no topic of her own"
minikafka topics list -F alice.properties -X sasl.password=guessed || echo "no guessing"
"""


def free_stem() -> str:
    """Return digits that form a free port when 1, 2 or 3 is appended."""
    while True:
        port = free_port()
        if port % 10 == 1 and reserve_port(port + 1) and reserve_port(port + 2):
            return str(port // 10)


@pytest.mark.slow
def test_ten_commands_lead_to_three_secured_nodes(tmp_path: Path) -> None:
    (script,) = re.findall(
        r"```bash\n(.*?)```", (PROJECT / "docs/operating/security.md").read_text(), re.DOTALL
    )
    assert re.findall(r"^# (\d+)\.", script, re.MULTILINE) == [
        str(number) for number in range(1, 11)
    ]
    stems = {stem: free_stem() for stem in ("909", "919", "929")}
    script = re.sub(r"(?<=127\.0\.0\.1:)\d{3}", lambda found: stems[found[0]], script)
    environment = {name: value for name, value in os.environ.items() if "KAFKA_" not in name}
    environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
    with (tmp_path / "said").open("w") as output:
        shell = subprocess.Popen(
            ["bash", "-e", "-c", script + AFTERWARDS],
            cwd=tmp_path,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        code = shell.wait(600)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
    said = (tmp_path / "said").read_text()
    assert code == 0, said
    assert {"read: hello", "no topic of her own", "no guessing"} <= set(said.splitlines()), said
    assert "TOPIC_AUTHORIZATION_FAILED" in said
    (topic,) = json.loads((tmp_path / "orders.json").read_text())
    assert len(topic["partitions"][0]["replicas"]) == 3
    configs = json.loads((tmp_path / "configs.json").read_text())["configs"]
    assert {each["name"]: each["value"] for each in configs}["min.insync.replicas"] == "2"
    for log in tmp_path.glob("node-?.log"):
        passwords = [each.read_text().strip() for each in tmp_path.glob("*.password")]
        assert not re.search("|".join(["ERROR", *passwords]), log.read_text())
    files = [each for each in tmp_path.iterdir() if each.name != "said"]
    assert [each.name for each in files if each.stat().st_mode & 0o077] == []


def test_no_example_leaves_the_controller_listener_open() -> None:
    examples = re.findall(
        r"```\w+\n(.*?)```", (PROJECT / "docs/operating/security.md").read_text(), re.DOTALL
    )
    protocols = [
        (found[1], each) for each in examples if (found := re.search(r"CONTROLLER:(\w+)", each))
    ]
    assert len(protocols) == 3
    for protocol, example in protocols:
        assert protocol == "SASL_SSL" or (
            protocol == "SSL" and "\nssl.client.auth=required" in example
        )
