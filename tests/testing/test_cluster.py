"""Starting and closing a `Cluster`, creating topics, and waiting for consumers."""

import asyncio
import socket
import sys
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition
from platforms.programs import is_running
from testing.foreign_clients import PATIENCE_S

from minikafka.channel.connector import open_channel
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.testing import Cluster, ClusterError, WaitTimeout
from minikafka.testing.cluster import AsyncCluster
from minikafka.testing.faults import AsyncFaults, Faults


async def test_version_options_apply_and_close_removes_everything(launcher):
    before = set(Path(launcher.call("directory")).iterdir())  # noqa: ASYNC240 -- a few names
    versions = {"features": {"transaction.version": 1}, "api_versions": {"Produce": 7}}
    async with Cluster(launcher=launcher, **versions) as cluster:
        host, port = cluster.bootstrap.split(":")
        channel = await open_channel(host, int(port), client_id="c", timeout_s=PATIENCE_S)
        request = ApiVersionsRequest(client_software_name="a", client_software_version="1")
        features = (
            await channel.call(request, ApiVersionsResponse, timeout_s=PATIENCE_S)
        ).finalized_features
        assert {each.name: each.max_version_level for each in features}["transaction.version"] == 1
        assert channel.version_of(ApiKey.PRODUCE) == 7
        assert await cluster.aio.clients() == ["c"]
        channel.close()
        pid = cluster.pids[1]
    assert not is_running(pid)
    assert set(Path(launcher.call("directory")).iterdir()) == before  # noqa: ASYNC240 -- the same
    with pytest.raises(ClusterError, match="closed"):
        cluster.topics()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"brokers": 0}, "from 1 to"),
        ({"config": {"num.partition": 2}}, "did you mean num.partitions"),
        ({"config": {"num.partitions": "many"}}, "num.partitions"),
        ({"config": {"log.dirs": "here"}}, "cannot set log.dirs"),
        ({"features": {"group.version": 9}}, "from 0 to 1"),
        ({"api_versions": {"Fetch": 1}}, "version of Fetch"),
    ],
)
def test_invalid_options_raise_helpful_errors(launcher, options, message):
    with pytest.raises(ValueError, match=message):
        Cluster(launcher=launcher, **options).start()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can hold it")
def test_port_stays_reserved_while_node_is_down(one, launcher):
    port = int(one.bootstrap.split(":")[1])
    with pytest.raises(ClusterError, match="cannot listen"):
        Cluster(port=port, launcher=launcher).start()
    with one.faults.kill(1), socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind(("127.0.0.1", port))


def test_every_method_has_an_async_form():
    for plain, awaited in ((Cluster, AsyncCluster), (Faults, AsyncFaults)):
        assert {name for name in vars(plain) if name[0] != "_"} <= vars(awaited).keys()


def test_create_topic_replaces_only_an_empty_topic(one, clients):
    one.create_topic("t")
    one.create_topic("t", 2)
    with one.faults.observe("Produce", topic="t") as produces:
        assert clients.writer().send("t", partition=1) == 0
        produces.wait()
    with pytest.raises(ValueError, match="already exists"):
        one.create_topic("t", 2)


def test_wait_until_consumed_ignores_transaction_markers(one, clients):
    one.create_topic("t")
    writer, consumer = clients.writer(transactional_id="tx"), clients.consumer()
    writer.send("t", b"a")
    writer.send("t", b"b")
    writer.client.commit_transaction(PATIENCE_S)
    one.assert_values("t", ["b", "a"], ordered=False)
    with pytest.raises(AssertionError, match="expected"):
        one.assert_values("t", ["b", "a"])
    with pytest.raises(WaitTimeout, match="g is Dead"):
        one.wait_until_consumed("g", timeout=0)
    consumer.commit(offsets=[TopicPartition("t", 0, 1)], asynchronous=False)
    with pytest.raises(WaitTimeout, match="not committed record 1 of t-0"):
        one.wait_until_consumed("g", timeout=0)
    consumer.commit(offsets=[TopicPartition("t", 0, 2)], asynchronous=False)
    one.wait_until_consumed("g", timeout=0)


async def test_timeout_message_mentions_blocked_event_loop(one):
    with pytest.raises(WaitTimeout, match="blocks the event loop"):
        one.wait_for_records("t", timeout=0)


async def test_cancelled_wait_stops_its_worker_thread(one):
    def run():
        with pytest.raises(TimeoutError):  # `run` returns only when its worker threads have ended
            asyncio.run(asyncio.wait_for(one.aio.wait_for_records("t", timeout="1h"), 0.02))

    await asyncio.wait_for(asyncio.to_thread(run), PATIENCE_S)
