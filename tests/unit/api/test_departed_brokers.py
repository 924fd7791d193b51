"""Tests of how long Metadata responses list a broker after it was fenced."""

import asyncio
import socket
from typing import Any

import pytest
from harness.brokers.broker import free_port
from harness.waiting import eventually

from minikafka.protocol.messages.describe_cluster import DescribeClusterRequest
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.server.metadata.delta import MetadataDelta


@pytest.fixture
def port() -> int:
    """The port of broker 2, which refuses connections unless a test listens on it."""
    return free_port()


def depart(cluster: Any, port: int, **registration: Any) -> None:
    address = f"PLAINTEXT://127.0.0.1:{port}"
    delta = MetadataDelta()
    delta.changed_brokers.add(2)
    for fenced in (False, True):
        cluster.add_broker(2, address, fenced=fenced, **registration)
        cluster.services.departed_brokers.publish(cluster.image, delta)


async def is_listed(cluster: Any) -> bool:
    return bool((await cluster.ask(MetadataRequest(topics=[]), 12)).brokers)


async def listed_s(cluster: Any, port: int, **registration: Any) -> float:
    cluster.add_topic("__transaction_state")
    now = asyncio.get_running_loop().time
    started = now()
    depart(cluster, port, **registration)
    assert (await cluster.ask(DescribeClusterRequest(), 0)).brokers == []
    await eventually(lambda: is_listed(cluster), lambda listed: not listed, interval_s=0.001)
    return now() - started


async def test_killed_broker_is_listed_for_a_session_timeout(make_cluster: Any, port: int) -> None:
    cluster = make_cluster(broker_session_timeout_ms="100", broker_heartbeat_interval_ms="10")
    assert await listed_s(cluster, port) > 0.09


async def test_stopped_broker_is_listed_for_two_heartbeats(make_cluster: Any, port: int) -> None:
    cluster = make_cluster(broker_session_timeout_ms="600000", broker_heartbeat_interval_ms="50")
    assert await listed_s(cluster, port, in_controlled_shutdown=True) > 0.09


async def test_stalled_broker_gets_no_grace_period(make_cluster: Any, port: int) -> None:
    with socket.create_server(("127.0.0.1", port)):
        assert await listed_s(make_cluster(broker_session_timeout_ms="600000"), port) < 600


async def test_there_is_no_grace_period_without_transactions(bare: Any, port: int) -> None:
    depart(bare, port)
    assert not await is_listed(bare)
