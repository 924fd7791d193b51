"""Starts nodes from the settings in container/kubernetes.yaml, on free ports of loopback."""

import os
import re
import shlex
import subprocess
import sys
from collections import defaultdict
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from textwrap import dedent

import pytest
from harness.brokers.broker import PROJECT, free_port
from harness.brokers.metrics import get
from harness.waiting import wait_until
from long_runs.kubernetes.__main__ import manifest
from long_runs.kubernetes.namespace import uses_default_context

MANIFEST = (PROJECT / "container/kubernetes.yaml").read_text("utf-8")


def block(start):
    """Return the literal block that begins with `start` and a vertical bar."""
    return dedent(re.search(rf"{start} \|\n(( +).*\n(?:\2.*\n)*)", MANIFEST)[1])


def test_voters_and_a_fourth_broker_pass_the_probes(tmp_path):
    ports = defaultdict(free_port)

    def localized(text, pod):
        def address(found):
            return f"127.0.0.1:{ports[found[1] or pod, found[2]]}"

        text = text.replace("$(KAFKA_NODE_ID)", pod).replace("$(NAMESPACE)", "default")
        text = re.sub(r"(?:kafka-(\d)\.kafka-nodes[\w.]*)?:(909\d)", address, text)
        text = text.replace("=9404", f"={ports[pod, '9404']}")
        return text.replace("/var/lib/kafka/data", f"data-{pod}")

    pods = "013"  # Two voters are a majority.
    values = re.findall(r'name: (\w+)\s+value: "?([^"\n]*)', re.sub(r"\\\n *", "", MANIFEST))
    with ExitStack() as stack:
        for pod in pods:
            (tmp_path / pod).write_text(localized(block("server.properties:"), pod))
            script = localized(block("-"), pod).replace(
                "minikafka-start", f"minikafka-broker {pod}"
            )
            variables = {
                "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
                "KAFKA_NODE_ID": pod,
                **{name: localized(value, pod) for name, value in values},
            }
            process = subprocess.Popen(
                ["bash", "-c", script], cwd=tmp_path, env=os.environ | variables
            )
            stack.enter_context(process)
            stack.callback(process.kill)
        paths = re.findall(r"httpGet: \{path: ([^,]+)", MANIFEST)
        assert paths == ["/livez", "/readyz/in-sync"]
        for pod in pods:
            for path in paths:
                probe = partial(get, f"127.0.0.1:{ports[pod, '9404']}", path)
                wait_until(probe, lambda found: found == (200, "ok\n"), tolerate=ConnectionError)


def test_long_run_can_replace_the_image_and_the_probe():
    text = manifest("registry/minikafka:1", "/readyz")
    assert "image: registry/minikafka:1\n" in text
    assert "{path: /readyz," in text


@pytest.mark.parametrize(
    ("command", "is_refused"),
    [
        ("kubectl", True),
        ("sudo /usr/bin/kubectl --context=", True),
        ("kubectl --context ''", True),
        ("kubectl --context", True),
        ("kubectl --context test --context=", True),
        ("sudo -E kubectl", True),
        ("env HTTPS_PROXY= kubectl", True),
        ("timeout 600 kubectl", True),
        ("kubectl-1.34", True),
        ("sudo k3s kubectl", False),
        ("env KUBECONFIG=test.yaml kubectl", False),
        ("kubectl --context test", False),
        ("kubectl --kubeconfig=test.yaml", False),
        ("k3s kubectl", False),
    ],
)
def test_long_run_refuses_the_default_context(command, is_refused):
    assert uses_default_context(shlex.split(command)) == is_refused
