"""Tests how many replicas a topic gets, and how many must acknowledge, if no setting says so."""

import asyncio

import pytest
from harness.promises import shows
from harness.security.logins import until_serving

from minikafka.doctor import examine_cluster
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.safeguards import describe_emulation
from minikafka.sim.cluster.topologies import TOPOLOGIES, NodePlan, make_nodes
from minikafka.sim.loop import simulation
from minikafka_client import Admin, BrokerError, ClientError, NewTopic, Producer, ResourceType

pytestmark = pytest.mark.usefixtures("quiet")

FACTOR, MINIMUM = "default.replication.factor", "min.insync.replicas"
OFFSETS = "offsets.topic.replication.factor"
LAYOUTS = TOPOLOGIES | {
    "2": (NodePlan(1, "n1", True, True), NodePlan(2, "n2", True, False)),
    "2 and a third voter": tuple(NodePlan(n, f"n{n}", n < 3, True) for n in (1, 2, 3)),
}


def run(scenario, layout, settings=None, *, late_count=0):
    """Start all but the last `late_count` nodes, and call `scenario(admin, brokers)`."""
    plans = LAYOUTS[layout]

    async def main(nodes):
        early = nodes[: len(nodes) - late_count]
        for node in early:
            node.start()
        await until_serving(*early)
        brokers = [node for node, plan in zip(nodes, plans, strict=True) if plan.is_broker]
        async with Admin(brokers[0].address) as admin:
            await scenario(admin, brokers)

    with simulation(1, limit_s=600) as loop:
        nodes = make_nodes(loop, plans, settings or {}, dynamic_voters=False)
        loop.run_until_complete(loop.machine("client").start(lambda: main(nodes)))


async def new_topic(admin, name="t"):
    """Create a topic with the defaults, and return its number of replicas and its minimum."""
    created = await admin.create_topic(NewTopic(name, 1))
    configs = await admin.describe_configs(ResourceType.TOPIC, name)
    return created.replication_factor, int(configs[MINIMUM].value)


async def stop(*nodes):
    for node in nodes:
        node.stop()
        await node.down.wait()
    await asyncio.sleep(3)


async def is_acknowledged(node, topic="t"):
    try:
        async with Producer(node.address, delivery_timeout_ms=40_000) as producer:
            await producer.send(topic, b"record")
    except ClientError:
        return False
    return True


@pytest.mark.parametrize(
    ("layout", "settings", "expected"),
    [
        ("1", {}, (1, 1)),
        ("2", {}, (2, 1)),
        ("3", {}, (3, 2)),
        ("4", {}, (3, 2)),
        ("3+3", {}, (3, 2)),
        ("1+3", {}, (3, 1)),
        ("1+3", {FACTOR: "3"}, (3, 2)),
        ("3", {FACTOR: "1"}, (1, 1)),
        ("3", {FACTOR: "2"}, (2, 1)),
        ("3", {MINIMUM: "1"}, (3, 1)),
        ("2 and a third voter", {OFFSETS: "2"}, (2, 1)),
        ("2 and a third voter", {FACTOR: "2"}, (2, 1)),
        ("3", {"minikafka.emulate.kafka": "true"}, (1, 1)),
        ("3", {"minikafka.emulate.kafka": "true", FACTOR: "3"}, (3, 1)),
    ],
)
def test_defaults_follow_the_size_of_the_cluster(layout, settings, expected):
    async def scenario(admin, brokers):
        assert await new_topic(admin) == expected

    run(scenario, layout, settings)


@shows("The only in-sync replica", "Use three replicas")
def test_one_of_three_replicas_acknowledges_nothing_by_default():
    async def scenario(admin, brokers):
        assert await is_acknowledged(brokers[0], "automatic")
        assert len((await admin.describe_topic("automatic")).partitions[0].replicas) == 3
        await stop(brokers[2])
        assert await is_acknowledged(brokers[0], "automatic")
        await stop(brokers[1])
        assert not await is_acknowledged(brokers[0], "automatic")

    run(scenario, "3+3")


def test_two_brokers_stay_writable_and_keep_two_copies_while_one_restarts():
    async def scenario(admin, brokers):
        await stop(brokers[1])
        assert await new_topic(admin) == (2, 1)
        assert await is_acknowledged(brokers[0])

    run(scenario, "2")


def test_a_cordoned_broker_does_not_count():
    async def scenario(admin, brokers):
        await admin.alter_configs(ResourceType.BROKER, "2", {"cordoned.log.dirs": "*"})
        await asyncio.sleep(5)
        assert await new_topic(admin) == (1, 1)

    run(scenario, "2")


def test_an_early_topic_waits_for_the_third_broker():
    """With two replicas and a minimum of two, it would refuse records during every restart."""

    async def scenario(admin, brokers):
        with pytest.raises(BrokerError, match="INVALID_REPLICATION_FACTOR"):
            await new_topic(admin)
        brokers[2].start()
        await until_serving(brokers[2])
        assert await new_topic(admin) == (3, 2)

    run(scenario, "3+3", late_count=1)


@pytest.mark.parametrize("settings", [{}, {"log.flush.interval.messages": "100"}])
def test_the_doctor_reports_that_a_default_topic_lacks_a_third_broker(settings):
    async def scenario(admin, brokers):
        assert "default-replicas" in [each.code for each in (await examine_cluster(admin)).findings]

    run(scenario, "2 and a third voter", settings)


@pytest.mark.parametrize(("layout", "is_refused"), [("3", True), ("2", False), ("1", True)])
def test_the_doctor_agrees_with_the_controller_about_a_cordoned_broker(layout, is_refused):
    async def findings(admin):
        report = await examine_cluster(admin)
        return [each for each in report.findings if each.code == "default-replicas"]

    async def scenario(admin, brokers):
        await admin.alter_configs(ResourceType.BROKER, "1", {"cordoned.log.dirs": "*"})
        await asyncio.sleep(5)
        if is_refused:
            with pytest.raises(BrokerError, match="INVALID_REPLICATION_FACTOR"):
                await new_topic(admin)
            (finding,) = await findings(admin)
            assert "cordoned.log.dirs on broker 1" in finding.remedy
            await admin.alter_configs(ResourceType.BROKER, "1", {"cordoned.log.dirs": None})
            await asyncio.sleep(5)
        assert not await findings(admin)
        await new_topic(admin)

    run(scenario, layout)


def test_an_existing_cluster_keeps_its_stored_minimum():
    async def scenario(admin, brokers):
        await stop(*brokers)
        for node in brokers:
            node.configure({"minikafka.emulate.kafka": "false"})
            node.start()
        await until_serving(*brokers)
        assert await new_topic(admin) == (3, 1)

    run(scenario, "3", {"minikafka.emulate.kafka": "true"})


def test_a_topic_that_asks_for_one_replica_is_writable_despite_the_minimum():
    async def scenario(admin, brokers):
        await admin.create_topic(NewTopic("t", 1, 1))
        assert await is_acknowledged(brokers[0])

    run(scenario, "3")


def test_a_node_that_emulates_kafka_says_what_it_gives_up():
    settings = BrokerSettings.parse({"minikafka.emulate.kafka": "true"})
    assert "a new topic gets one replica" in describe_emulation(settings)
    assert "a single replica acknowledge" in describe_emulation(settings)
