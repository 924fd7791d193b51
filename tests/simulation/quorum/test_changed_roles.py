"""A node returns with other `process.roles`, and keeps its id and its disk."""

import asyncio

import pytest
from simulation.stopped_cluster import until

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.loop import simulation
from minikafka_client import Admin, NewTopic, Producer

PORTS = {"broker": "PLAINTEXT://{}:9092", "controller": "CONTROLLER://{}:9093"}
SETTINGS = {"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"}


def give_roles(node, roles):
    listeners = ",".join(PORTS[role].format(node.machine.name) for role in roles.split(","))
    node.configure({"process.roles": roles, "listeners": listeners})


async def write_to_every_partition(cluster):
    async with Producer(cluster.bootstrap) as producer, asyncio.timeout(15):
        for partition in range(3):
            await producer.send("orders", b"value", partition=partition)


def run(topology, scenario):
    async def main():
        await cluster.until(10, cluster.describe_down_nodes)
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topic(NewTopic("orders", 3, 3))
        await write_to_every_partition(cluster)
        await scenario(cluster)
        await write_to_every_partition(cluster)

    with simulation(limit_s=60) as loop:
        parameters = ClusterParameters(topology, SETTINGS, dynamic_voters=True)
        cluster = SimCluster(loop, parameters, is_watched=False)
        for node in cluster.nodes.values():
            node.start()
        loop.run_until_complete(loop.machine("client").start(main))
        assert loop.errors == []
        assert [node.failure for node in cluster.nodes.values() if node.failure] == []


def test_voter_that_returns_as_a_broker_is_never_elected():
    """It has no controller listener, so nobody could fetch from it."""

    async def scenario(cluster):
        leader, former_voter, _ = sorted(
            cluster.nodes.values(), key=lambda node: not quorum_of(node.broker).is_leader
        )
        former_voter.crash(power=False)
        give_roles(former_voter, "broker")
        former_voter.configure({"controller.quorum.election.timeout.ms": "50"})
        former_voter.configure({"controller.quorum.fetch.timeout.ms": "1200"})
        former_voter.start()
        await until(lambda: former_voter.is_serving)
        quorum, leaders = quorum_of(former_voter.broker), []
        quorum.on_leader_change(lambda leader_id, epoch: leaders.append(leader_id))
        leader.crash(power=False)
        await asyncio.sleep(4)
        leader.start()
        await until(lambda: leader.is_serving)
        assert quorum.node_id not in leaders

    run("3", scenario)


@pytest.mark.parametrize("node_id", [11, 1], ids=["controller", "broker"])
def test_node_with_one_role_returns_with_both(node_id):
    async def scenario(cluster):
        node = cluster.nodes[node_id]
        node.crash(power=False)
        give_roles(node, "broker,controller")
        node.start()
        await until(lambda: node.is_serving)
        await asyncio.sleep(4)
        assert not quorum_of(node.broker).image.brokers[node_id].fenced

    run("1+3", scenario)
