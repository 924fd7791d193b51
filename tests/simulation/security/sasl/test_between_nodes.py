"""Nodes authenticate to each other, and reauthenticate before their sessions expire."""

import asyncio
import logging

import pytest
from harness.security.logins import (
    OAUTHBEARER,
    PLAIN,
    SCRAM,
    SHA_512,
    logged_in,
    set_password,
    until_serving,
)

from minikafka.sim.cluster.topologies import NodePlan, make_nodes
from minikafka.sim.loop import simulation
from minikafka.sim.node import PORT
from minikafka_client import Admin, NewTopic, Producer

USER = 'username="node" password="node-secret"'
JAAS = {
    "PLAIN": f'{PLAIN} {USER} user_node="node-secret" user_alice="alice-secret";',
    SHA_512: f"{SCRAM} {USER};",
    "OAUTHBEARER": f"{OAUTHBEARER} unsecuredLoginStringClaim_sub=node "
    "unsecuredLoginLifetimeSeconds=3;",
}
ALICE = {
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_username": "alice",
    "sasl_password": "alice-secret",
}


def run_cluster(to_brokers, to_controllers, check, more=None):
    settings = {
        "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "PLAINTEXT",
        "sasl.enabled.mechanisms": ",".join(JAAS),
        "sasl.mechanism.inter.broker.protocol": to_brokers,
        "sasl.mechanism.controller.protocol": to_controllers,
        "connections.max.reauth.ms": "4000",
        "transaction.state.log.num.partitions": "1",
        **{
            f"listener.name.{listener}.{mechanism.lower()}.sasl.jaas.config": entry
            for listener in ("plaintext", "controller")
            for mechanism, entry in JAAS.items()
        },
        **(more or {}),
    }

    async def run():
        await until_serving(*nodes)
        await check(nodes)

    with simulation(1) as loop:
        plans = tuple(NodePlan(n, f"node{n}", True, True) for n in (1, 2, 3))
        nodes = make_nodes(loop, plans, settings, dynamic_voters=False)
        for node in nodes:
            node.start()
        loop.run_until_complete(loop.machine("client").start(run))


async def create_topic(node):
    async with Admin(node.address, **ALICE) as admin:
        topic = NewTopic("t", partitions=3, replication_factor=3)
        await admin.create_topic(topic)


def in_sync(node):
    return [len(partition.isr) for *_, partition in node.broker.quorum.image.partitions()]


@pytest.mark.parametrize(
    ("to_brokers", "to_controllers"), [(SHA_512, "PLAIN"), ("OAUTHBEARER", "OAUTHBEARER")]
)
def test_cluster_keeps_working_across_reauthentications(to_brokers, to_controllers, caplog):
    async def check(nodes):
        alice = await logged_in("alice", nodes[0].machine.name, PORT)
        await set_password(alice, "node", "node-secret", SHA_512)
        await create_topic(nodes[1])
        epoch = nodes[0].broker.quorum.image.epoch
        async with Producer(nodes[2].address, transactional_id="x", **ALICE) as producer:
            for _ in range(12):
                async with producer.transaction():
                    for partition in range(3):
                        await producer.send("t", b"value", partition=partition)
                await asyncio.sleep(1)
        assert set(in_sync(nodes[0])) == {3}
        assert nodes[0].broker.quorum.image.epoch == epoch

    caplog.set_level(logging.INFO)
    run_cluster(to_brokers, to_controllers, check)
    assert "authentication failed" not in caplog.text


def test_wrong_inter_broker_password_stops_replication_and_is_logged(caplog):
    async def check(nodes):
        await create_topic(nodes[0])
        await asyncio.sleep(8)
        assert in_sync(nodes[0]) == [1, 1, 1]

    entry = JAAS["PLAIN"].replace('password="node-secret"', 'password="hush"')
    more = {
        "listener.name.plaintext.plain.sasl.jaas.config": entry,
        "replica.lag.time.max.ms": "3000",
    }
    run_cluster("PLAIN", "PLAIN", check, more)
    assert "with PLAIN: Authentication failed: Invalid username or password" in caplog.text
    assert "hush" not in caplog.text
