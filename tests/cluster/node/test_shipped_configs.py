"""Runs the files in config/ and the commands that Getting started shows for them, on free ports."""

import os
import re
import signal
import subprocess
import sys
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

import pytest
from harness import guides
from harness.brokers.broker import PROJECT, free_port


@pytest.fixture
def shell(tmp_path):
    """Return a function that runs a script beside a copy of config/ and returns its output."""
    ports = defaultdict(free_port)

    def on_free_ports(text):
        return re.sub(r"\b(?:19\d9|909)\d\b", lambda port: str(ports[port[0]]), text)

    (tmp_path / "config").mkdir()
    for path in (PROJECT / "config").glob("*.properties"):
        (tmp_path / "config" / path.name).write_text(on_free_ports(path.read_text()))

    def run(script):
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        output = tmp_path / "output"
        with subprocess.Popen(
            ["sh", "-ec", f"exec > output\n{on_free_ports(script)}"],
            cwd=tmp_path,
            env=os.environ | {"PATH": path},
            start_new_session=True,
        ) as process:
            try:
                assert process.wait(120) == 0, output.read_text()
            finally:
                with suppress(ProcessLookupError, PermissionError):  # The nodes have exited.
                    os.killpg(process.pid, signal.SIGKILL)
        return output.read_text()

    return run


@pytest.mark.parametrize("page", ["README.md", "docs/getting-started/README.md"])
def test_first_commands_can_be_pasted_into_zsh(page):
    """The default shell of macOS passes a pasted comment to the command as arguments."""
    blocks = [text for kind, text in guides.blocks(PROJECT / page) if kind in ("sh", "console")]
    assert blocks
    assert "#" not in "".join(blocks)


def test_single_node_serves_a_consumer_group(shell):
    script = """
        minikafka-broker config/server.properties &
        until minikafka topics create t -b 127.0.0.1:9092; do sleep 0.2; done
        minikafka groups reset-offsets readers --topic t --to-earliest --execute -b 127.0.0.1:9092
        minikafka groups list -b 127.0.0.1:9092
    """
    assert "readers" in shell(script).splitlines()[-1]


def test_three_nodes_of_getting_started_survive_the_loss_of_the_leader(shell):
    page = (PROJECT / "docs/getting-started/README.md").read_text("utf-8")
    section = page.partition("## Starting three brokers by hand")[2].partition("\n## ")[0]
    script = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL))
    *_, before, after, survivors = shell(f"{script}ls node-?.pid | wc -l").split()
    assert (before, after, survivors) == ("before", "after", "2")


@pytest.mark.slow
def test_three_nodes_without_files_find_each_other_and_replicate_offsets(shell):
    script = """
        voters=1@127.0.0.1:19191,2@127.0.0.1:19192,3@127.0.0.1:19193 n=0
        for port in 19091 19092 19093; do
          n=$((n + 1))
          minikafka-broker --override listeners=PLAINTEXT://127.0.0.1:$port --override node.id=$n \
            --override log.dirs=$n --override controller.quorum.voters=$voters &
        done
        until minikafka topics create t -r 3 -b 127.0.0.1:19091; do sleep 0.2; done
        minikafka groups reset-offsets readers --topic t --to-earliest --execute -b 127.0.0.1:19091
        minikafka topics describe __consumer_offsets -b 127.0.0.1:19091
    """
    assert re.search(r" \d,\d,\d ", shell(script).splitlines()[-1])
