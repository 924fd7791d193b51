"""Health checks do not count the fenced brokers that Metadata lists if no broker is active."""

import asyncio
import subprocess
import sys

import pytest
from harness.protocol.scripted import ScriptedCluster
from harness.tools.examinations import codes, examine

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.describe_configs import DescribeConfigsResponse


@pytest.fixture
async def address():
    """The address of a broker that lists two brokers, and the controller id -1."""
    cluster = ScriptedCluster()
    for node in cluster.nodes:
        node.answers[ApiKey.DESCRIBE_CONFIGS] = lambda _: DescribeConfigsResponse()
        await node.start()
    yield cluster.bootstrap[0]
    for node in cluster.nodes:
        await node.stop()


async def test_doctor_reports_no_brokers(address):
    assert codes(await examine(address)) == ["no-brokers"]


@pytest.mark.parametrize(
    ("command", "said"),
    [
        ("cub kafka-ready 1 1 -b", "found only 0"),
        ("kafka-broker-api-versions --bootstrap-server", "No broker is active"),
    ],
)
async def test_scripts_fail(address, command, said):
    words = [sys.executable, "-m", "minikafka.scripts", *command.split(), address]
    done = await asyncio.to_thread(subprocess.run, words, capture_output=True, text=True)
    assert done.returncode == 1
    assert said in done.stderr
