"""A client refreshes its metadata when the cluster changes, and logs what it is waiting for."""

import asyncio
import socket
from collections.abc import AsyncIterator

import pytest
from harness.protocol.scripted import TOPIC, ScriptedCluster
from harness.waiting import eventually

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterResponse,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka_client import Admin, Timeout
from minikafka_client.cluster import Cluster, TopicChange
from minikafka_client.config import ClientConfig


@pytest.fixture
async def cluster(scripted: ScriptedCluster) -> AsyncIterator[Cluster]:
    made = Cluster(ClientConfig.of(scripted.bootstrap, {"retry_backoff_max_ms": 20}))
    await made.start(30)
    yield made
    await made.close()


async def test_a_missing_topic_is_reported_and_then_found(
    scripted: ScriptedCluster, cluster: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    changes: list[TopicChange] = []
    scripted.topic_error = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    cluster.watch(lambda: [TOPIC], changes.append)
    cluster.refresh_soon()
    await eventually(lambda: "waiting for topic t: UNKNOWN_TOPIC" in caplog.text)
    with pytest.raises(Timeout, match="t: UNKNOWN_TOPIC"):
        await cluster.topic(TOPIC, cluster.deadline(0.1))
    scripted.topic_error = ErrorCode.NONE
    await eventually(lambda: changes[-1].info.partitions)
    assert caplog.text.count("waiting for") == 1


async def test_a_broker_is_found_at_its_new_address(
    scripted: ScriptedCluster, cluster: Cluster
) -> None:
    await scripted.nodes[0].stop()
    await scripted.nodes[0].start()
    channel = await cluster.retry(lambda: cluster.channel(0, 30), cluster.deadline(30))
    assert channel.address[1] == scripted.nodes[0].port


@pytest.mark.parametrize("code", [ErrorCode.NONE, ErrorCode.REBOOTSTRAP_REQUIRED])
async def test_client_rebootstraps_when_a_broker_lists_no_cluster(
    scripted: ScriptedCluster, cluster: Cluster, code: ErrorCode
) -> None:
    scripted.nodes[0].answers[ApiKey.METADATA] = lambda _: MetadataResponse(error_code=code)
    assert (await cluster.topic(TOPIC, cluster.deadline(30))).partitions


@pytest.mark.parametrize("missing_api", [None, ApiKey.DESCRIBE_CLUSTER])
async def test_client_uses_active_brokers_without_a_controller(
    scripted: ScriptedCluster, missing_api: ApiKey | None
) -> None:
    node = scripted.nodes[0]
    versions = scripted.answer(node, ApiVersionsRequest())
    versions.api_keys = [each for each in versions.api_keys if each.api_key != missing_api]
    brokers = scripted.answer(node, MetadataRequest()).brokers
    active = [DescribeClusterBroker(broker_id=each.node_id) for each in brokers]
    node.answers = {
        ApiKey.API_VERSIONS: lambda _: versions,
        ApiKey.METADATA: lambda _: MetadataResponse(brokers=brokers, controller_id=-1),
        ApiKey.DESCRIBE_CLUSTER: lambda _: DescribeClusterResponse(brokers=active),
    }
    async with Admin(scripted.bootstrap[0]) as admin:
        assert len((await admin.describe_cluster()).nodes) == 2


async def test_leader_epoch_of_a_deleted_topic_is_dropped(
    scripted: ScriptedCluster, cluster: Cluster
) -> None:
    cluster.note_leader_epoch(TOPIC, 0, 4)
    await cluster.refresh([TOPIC], 30)
    assert cluster.leader(TOPIC, 0) == -1
    await eventually(lambda: cluster.leader(TOPIC, 0) == 0)
    assert all(node.asked[ApiKey.METADATA] for node in scripted.nodes)


async def test_a_shared_refresh_keeps_each_callers_timeout(
    scripted: ScriptedCluster, cluster: Cluster
) -> None:
    for node in scripted.nodes:
        node.answers[ApiKey.METADATA] = lambda _: None
    hasty, patient = (asyncio.create_task(cluster.refresh([TOPIC], limit)) for limit in (0.05, 30))
    with pytest.raises(Timeout):
        await hasty
    for node in scripted.nodes:
        node.answers.clear()
    await patient
    assert cluster.leader(TOPIC, 0) == 0


async def test_a_silent_bootstrap_server_does_not_block_the_next(scripted: ScriptedCluster) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        async with Admin([f"127.0.0.1:{silent.getsockname()[1]}", *scripted.bootstrap]) as admin:
            assert await admin.list_topics() == [TOPIC]


async def test_frozen_broker_is_logged_and_another_broker_is_used(
    scripted: ScriptedCluster, cluster: Cluster, caplog: pytest.LogCaptureFixture
) -> None:
    _, port = (await cluster.channel(None, 30)).address
    frozen = next(node for node in scripted.nodes if node.port == port)
    frozen.cluster = ScriptedCluster()
    # The node awaits this before every response, so it never responds.
    frozen.cluster.moved = asyncio.Event().wait
    await cluster.refresh([TOPIC], cluster.config.request_timeout_s - 1)
    assert f"{port} cannot be reached: no answer" in caplog.text
