"""Health checks do not count the fenced brokers that Metadata lists if no broker is active."""

import asyncio
import subprocess
import sys

import pytest
from harness.protocol.scripted import ScriptedCluster
from harness.tools.examinations import codes, examine

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.describe_cluster import DescribeClusterResponse
from minikafka.protocol.messages.describe_configs import DescribeConfigsResponse
from minikafka.protocol.messages.metadata import MetadataResponse, MetadataResponseBroker


@pytest.fixture
async def address():
    """The address of a broker that lists only itself, and the controller id -1."""
    cluster = ScriptedCluster()
    for node in cluster.nodes:
        node.answers[ApiKey.DESCRIBE_CONFIGS] = lambda _: DescribeConfigsResponse()
        await node.start()
        listed = [MetadataResponseBroker(node_id=node.node_id, host="127.0.0.1", port=node.port)]
        node.answers[ApiKey.METADATA] = lambda _, listed=listed: MetadataResponse(brokers=listed)
        node.answers[ApiKey.DESCRIBE_CLUSTER] = lambda _: DescribeClusterResponse()
    yield cluster.bootstrap[0]
    for node in cluster.nodes:
        await node.stop()


async def test_doctor_reports_no_brokers(address):
    assert codes(await examine(address)) == ["no-brokers"]


async def test_cub_counts_no_brokers(address):
    words = [
        sys.executable,
        "-m",
        "minikafka.scripts",
        "cub",
        "kafka-ready",
        "1",
        "1",
        "-b",
        address,
    ]
    done = await asyncio.to_thread(subprocess.run, words, capture_output=True, text=True)
    assert done.returncode == 1
    assert "found only 0" in done.stderr
