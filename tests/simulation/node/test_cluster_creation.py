"""With `minikafka.cluster.creation.enable=false`, an empty node joins a cluster or exits.

`unit/node/test_main_process.py` has the cases with the variables of a container.
"""

import asyncio

import pytest
from harness.security.logins import until_serving

from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, NewTopic

SETTING = "minikafka.cluster.creation.enable"
FORBIDDEN = {SETTING: "false"}
WITH_AND_WITHOUT_ID = pytest.mark.parametrize("knows_id", [True, False])
STATIC_AND_DYNAMIC = pytest.mark.parametrize("is_dynamic", [True, False])


def run(scenario, topology, *, is_dynamic=False, settings=None):
    with simulation(1, limit_s=600) as loop:
        values = FORBIDDEN | (settings or {})
        nodes = make_nodes(loop, TOPOLOGIES[topology], values, dynamic_voters=is_dynamic)
        loop.run_until_complete(loop.machine("client").start(lambda: scenario(*nodes)))


async def start(*nodes):
    for node in nodes:
        node.start()
    await until_serving(*nodes)


def empty(*nodes, knows_id):
    for node in nodes:
        node.crash(power=False)
        node.replace_files({})
        node.cluster_id = node.cluster_id if knows_id else None


async def refuse(*nodes, reason):
    for node in nodes:
        node.start()
    for node in nodes:
        async with asyncio.timeout(30):
            await node.down.wait()
        assert reason in str(node.failure)
        assert f"{SETTING}=false" in str(node.failure)
        assert not node.disk.mount().listdir(LOG_DIR)


async def create_topic(node):
    async with Admin(node.address) as admin:
        await admin.create_topic(NewTopic("orders", 1, 1))
    await asyncio.sleep(3)


def has_topic(node):
    return any(topic.name == "orders" for topic, _, _ in node.broker.quorum.image.partitions())


@WITH_AND_WITHOUT_ID
@STATIC_AND_DYNAMIC
def test_single_node_exits_until_its_disk_is_back(is_dynamic, knows_id):
    async def scenario(node):
        await start(node)
        await create_topic(node)
        node.crash(power=False)
        files = node.copy_files()
        empty(node, knows_id=knows_id)
        await refuse(node, reason="the only voter")
        node.replace_files(files)
        await start(node)
        assert has_topic(node)

    run(scenario, "1", is_dynamic=is_dynamic)


@WITH_AND_WITHOUT_ID
def test_static_voters_that_are_all_empty_exit(knows_id):
    async def scenario(*nodes):
        empty(*nodes, knows_id=knows_id)
        await refuse(*nodes, reason="no other controller responds")

    run(scenario, "3")


def test_static_voter_with_another_cluster_id_exits():
    async def scenario(*nodes):
        await start(*nodes[:2])
        empty(nodes[2], knows_id=True)
        nodes[2].cluster_id = "another"
        await refuse(nodes[2], reason=f"cluster {nodes[0].cluster_id}, not to another")

    run(scenario, "3")


@WITH_AND_WITHOUT_ID
@pytest.mark.parametrize(("topology", "is_dynamic"), [("3", True), ("3", False), ("1+3", False)])
def test_node_with_a_replaced_disk_joins(topology, is_dynamic, knows_id):
    async def scenario(*nodes):
        await start(*nodes)
        await create_topic(nodes[1])
        empty(nodes[-1], knows_id=knows_id)
        await start(nodes[-1])
        assert has_topic(nodes[-1])

    run(scenario, topology, is_dynamic=is_dynamic)


def test_empty_static_voters_join_the_one_that_was_formatted():
    async def scenario(first, *others):
        empty(*others, knows_id=False)
        first.start()
        await asyncio.sleep(1)
        await start(*others)
        for node in others:
            assert first.cluster_id.encode() in node.copy_files()[f"{LOG_DIR}/meta.properties"]

    run(scenario, "3")


def test_added_disk_is_formatted():
    async def scenario(node):
        await start(node)
        assert "/second/meta.properties" in node.copy_files("/second")

    run(scenario, "1", settings={"log.dirs": f"{LOG_DIR},/second"})


def test_empty_metadata_directory_beside_a_formatted_one_is_refused():
    async def scenario(node):
        node.configure({"metadata.log.dir": "/unmounted"})
        node.start()
        await node.down.wait()
        assert "Check that the disk is mounted" in str(node.failure)
        assert not node.disk.mount().exists("/unmounted")

    run(scenario, "1")
