"""Requests between nodes that arrive after their successors leave no wrong state behind.

The last two tests also show the exceptions, which need a proxy between the nodes.
"""

import asyncio
from contextlib import closing
from uuid import UUID

import pytest
from harness.promises import shows
from simulation.sim.test_scripted_faults import CONTROLLER, SHORT_SESSIONS, run

from minikafka.channel.channel import Channel
from minikafka.protocol.apis import response_class
from minikafka.protocol.messages import assign_replicas_to_dirs as assign
from minikafka.protocol.messages import broker_registration, controller_registration
from minikafka.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka.server.metadata.directory_ids import LOST
from minikafka.server.metadata.features import SUPPORTED
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.topologies import CONTROLLER_PORT
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.transactions.client import ProtocolClient
from minikafka.sim.transactions.producer import TransactionalProducer
from minikafka_client import Admin, Consumer, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")


async def deliver(cluster: SimCluster, request) -> None:
    """Let the controller handle a request, and give the nodes time to react."""
    address = cluster.nodes[CONTROLLER].machine.name, CONTROLLER_PORT
    _, channel = await cluster.loop.create_connection(lambda: Channel(address, "late"), *address)
    version = 4 if isinstance(request, broker_registration.BrokerRegistrationRequest) else 0
    with closing(channel):
        response = await channel.call_version(request, response_class(request.api_key), version, 5)
    assert response.error_code == 0
    await asyncio.sleep(2)


def features(module) -> list:
    return [
        module.Feature(name=name, min_supported_version=low, max_supported_version=high)
        for name, (low, high) in SUPPORTED.items()
    ]


def test_late_report_of_a_lost_log_is_corrected() -> None:
    async def scenario(cluster: SimCluster) -> None:
        image = cluster.metadata.image
        directories = list(image.partition("t", 0).directories)
        topic = assign.AssignReplicasToDirsRequestTopicData(
            topic_id=image.topics["t"].topic_id,
            partitions=[assign.AssignReplicasToDirsRequestPartitionData(partition_index=0)],
        )
        lost = assign.AssignReplicasToDirsRequestDirectoryData(id=LOST, topics=[topic])
        await deliver(
            cluster,
            assign.AssignReplicasToDirsRequest(
                broker_id=2, broker_epoch=image.brokers[2].epoch, directories=[lost]
            ),
        )
        assert image.partition("t", 0).directories == directories
        assert cluster.describe_unavailable() == ""

    run("1+3", SHORT_SESSIONS, scenario)


def test_late_registration_with_former_listeners_is_corrected() -> None:
    async def scenario(cluster: SimCluster) -> None:
        image = cluster.metadata.image
        broker, endpoints = image.brokers[2], list(image.brokers[2].endpoints)
        await deliver(
            cluster,
            broker_registration.BrokerRegistrationRequest(
                broker_id=2,
                cluster_id=cluster.nodes[2].broker.quorum.cluster_id,
                incarnation_id=broker.incarnation_id,
                listeners=[broker_registration.Listener(name="PLAINTEXT", host="former", port=1)],
                features=features(broker_registration),
                log_dirs=list(broker.log_dirs),
            ),
        )
        assert list(image.brokers[2].endpoints) == endpoints

    run("1+3", SHORT_SESSIONS, scenario)


def test_late_registration_of_a_former_controller_process_is_corrected() -> None:
    async def scenario(cluster: SimCluster) -> None:
        controllers = cluster.metadata.image.controllers
        incarnation_id = controllers[CONTROLLER].incarnation_id
        await deliver(
            cluster,
            controller_registration.ControllerRegistrationRequest(
                controller_id=CONTROLLER,
                incarnation_id=UUID(int=7),
                listeners=[controller_registration.Listener(name="C", host="former", port=1)],
                features=features(controller_registration),
            ),
        )
        assert controllers[CONTROLLER].incarnation_id == incarnation_id

    run("1+3", SHORT_SESSIONS, scenario)


def test_late_request_to_be_fenced_is_corrected() -> None:
    async def scenario(cluster: SimCluster) -> None:
        epoch = cluster.metadata.broker_epoch(2)
        await deliver(
            cluster, BrokerHeartbeatRequest(broker_id=2, broker_epoch=epoch, want_fence=True)
        )
        assert cluster.describe_unavailable() == ""

    run("1+3", SHORT_SESSIONS, scenario)


def imitate_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    """Deliver requests even after their sender has closed the connection."""
    monkeypatch.setattr(Channel, "discard_on_close", lambda _: None)


@shows("In version 1, a late marker", "Use version 2, or connect the nodes directly.")
@pytest.mark.parametrize(("version", "has_proxy"), [(1, False), (1, True), (2, True)])
def test_abandoned_marker_ends_the_next_transaction_only_in_version_1_behind_a_proxy(
    monkeypatch: pytest.MonkeyPatch, version: int, has_proxy: bool
) -> None:
    async def scenario(cluster: SimCluster) -> None:
        network = cluster.loop.network
        network.backs_off = True
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic(TRANSACTION_STATE_TOPIC, assignments={0: [3]}))
        with closing(ProtocolClient(cluster, "producer")) as client:
            producer = TransactionalProducer(client, "id", version, 60_000)
            await producer.initialize()
            for value in ("committed", "aborted", "committed too"):
                write = await producer.prepare_produce("t", 0, value)
                await client.call(write)
                await network.wait_until_resumed()
                if value == "aborted":
                    network.cut("b3", "b1", both=False)
                await producer.end(commit=value != "aborted")
                if value == "aborted":
                    await asyncio.sleep(30)
                    network.heal("b3", "b1", both=False)
        await asyncio.sleep(1)
        async with Consumer(
            cluster.bootstrap, "t", start="earliest", isolation_level="read_committed"
        ) as consumer:
            records = await consumer.poll(timeout_ms=2000)
        is_lost = has_proxy and version == 1
        expected = [b"committed"] if is_lost else [b"committed", b"committed too"]
        assert [record.value for record in records] == expected

    if has_proxy:
        imitate_proxy(monkeypatch)
    # A coordinator that flushes would await the marker for longer than this client waits.
    unflushed = {"log.flush.interval.messages": str(2**63 - 1)}
    settings = {"request.timeout.ms": "500", "transaction.state.log.min.isr": "1"}
    run("1+3", settings | unflushed, scenario)


@shows("A late AlterPartition", "Connect the nodes directly.")
@pytest.mark.parametrize("has_proxy", [False, True])
def test_refused_isr_expansion_takes_effect_later_only_behind_a_proxy(
    monkeypatch: pytest.MonkeyPatch, has_proxy: bool
) -> None:
    async def scenario(cluster: SimCluster) -> None:
        network, controller = cluster.loop.network, cluster.nodes[CONTROLLER].machine.name
        (leader,) = partitions_of(cluster.nodes[1].broker)
        follower = cluster.nodes[2].broker._server
        async with Producer(cluster.bootstrap) as producer:
            network.cut("b2", "b1")
            await producer.send("t", b"removes the follower from the ISR")
            await cluster.until(5, lambda: "" if leader.isr == {1} else "the ISR is full")

            network.cut("b1", controller, both=False)
            network.heal("b2", "b1")
            await cluster.until(5, lambda: "" if leader.pending_isr else "nothing is proposed")
            for flow in network.link("b1", controller).flows:
                flow.resumes_at = cluster.loop.now + 15
            network.cut("b2", "b1")
            follower.request_fencing(True)
            await asyncio.sleep(1)
            network.heal("b1", controller, both=False)
            await cluster.until(5, lambda: "no refusal" if leader.pending_isr else "")
            await producer.send("t", b"is committed without the follower")
            await producer.flush()
        assert leader.high_watermark == 2
        partition_epoch = leader.partition_epoch
        follower.request_fencing(False)
        if not has_proxy:
            await asyncio.sleep(20)
            assert cluster.metadata.image.partition("t", 0).partition_epoch == partition_epoch
            return
        await cluster.until(20, lambda: "" if leader.isr == {1, 2} else "the ISR is unchanged")
        cluster.nodes[1].crash(power=False)
        (successor,) = partitions_of(cluster.nodes[2].broker)
        await cluster.until(5, lambda: "" if successor.is_leader else "nobody leads")
        assert successor.log.log_end_offset == 1, "the acknowledged record is lost"
        assert cluster.findings.violations
        cluster.findings.violations.clear()

    if has_proxy:
        imitate_proxy(monkeypatch)
    settings = {
        "broker.session.timeout.ms": "60000",
        "controller.socket.timeout.ms": "500",
        "replica.lag.time.max.ms": "1000",
    }
    run("1+3", settings, scenario)
