"""A voter that has lost committed metadata helps to elect no leader that lacks it."""

import asyncio

import pytest
from simulation.stopped_cluster import until

from minikafka.server.controller_core.activation import bootstrap_feature_records
from minikafka.server.log.formats.checkpoints import META_PROPERTIES, MetaProperties
from minikafka.server.node.formatting.directories import FirstMetadata, format_directory
from minikafka.server.raft_core.voters import Voter, VoterSet
from minikafka.server.raft_runtime.storage import DYNAMIC_KRAFT_VERSION
from minikafka.sim import file_damage
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.cluster.topologies import CONTROLLER_PORT, TOPOLOGIES, make_nodes
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR
from minikafka_client import Admin, NewTopic

pytestmark = pytest.mark.usefixtures("quiet")


def run(scenario, settings, *, dynamic_voters=False):
    with simulation(limit_s=100) as loop:
        nodes = make_nodes(loop, TOPOLOGIES["3"], settings, dynamic_voters=dynamic_voters)
        loop.run_until_complete(scenario(nodes))
        assert ([node.failure for node in nodes], loop.errors) == ([None] * 3, [])


async def start(*nodes):
    for node in nodes:
        node.start()
    await until(lambda: all(node.is_serving for node in nodes))


async def create_topic(node):
    """Create a topic whose only replica is on `node`."""

    async def create():
        async with Admin(node.address) as admin:
            await admin.create_topic(
                NewTopic("kept", assignments={0: [node.broker.quorum.node_id]})
            )

    await node.loop.machine("client").start(create)
    await asyncio.sleep(1)


def damage_log(node):
    """Kill a node, and damage the beginning of its metadata log."""
    node.crash(power=False)
    file_damage.flip_bit(node.disk, f"{DIRECTORY}/{0:020d}.log", 300)


def applied_offset(node):
    quorum = node.broker and quorum_of(node.broker)
    return quorum.image.offset if quorum else -1


def format_for_growth(node, *, is_standalone):
    meta = MetaProperties.decode(node.copy_files()[f"{LOG_DIR}/{META_PROPERTIES}"])
    endpoints = [("CONTROLLER", node.machine.name, CONTROLLER_PORT)]
    voter = Voter(meta.node_id, meta.directory_id, endpoints, (0, DYNAMIC_KRAFT_VERSION))
    first = FirstMetadata(bootstrap_feature_records(), VoterSet([voter]), 0)
    node.replace_files({})
    format_directory(node.disk.mount(), LOG_DIR, meta, first if is_standalone else None)


def test_first_voter_does_not_elect_itself_after_losing_the_records_that_added_the_others():
    async def scenario(nodes):
        first = nodes[0]
        for node in nodes:
            format_for_growth(node, is_standalone=node is first)
        await start(*nodes)
        await until(lambda: len(quorum_of(first.broker).node.voters) == 3)
        await create_topic(first)
        damage_log(first)
        await asyncio.sleep(5)
        await start(first)
        await asyncio.sleep(3)
        assert first.disk.mount().exists(f"{LOG_DIR}/kept-0")
        assert all("kept" in quorum_of(node.broker).image.topics for node in nodes)

    run(scenario, {"controller.quorum.auto.join.enable": "true"}, dynamic_voters=True)


def test_voter_remembers_its_loss_if_it_restarts_before_it_has_caught_up():
    async def scenario(nodes):
        await start(*nodes)
        outdated, damaged, intact = sorted(nodes, key=lambda each: each.broker.quorum.is_leader)
        outdated.crash(power=False)
        await create_topic(intact)
        damage_log(damaged)
        damaged.start()
        while applied_offset(damaged) < 8:  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.001)
        assert "kept" not in damaged.broker.quorum.image.topics
        damaged.crash(power=False)
        intact.crash(power=False)
        damaged.start()
        outdated.start()
        await asyncio.sleep(10)
        assert not damaged.is_serving
        await start(intact)
        await until(lambda: all(node.is_serving for node in nodes))
        assert all("kept" in quorum_of(node.broker).image.topics for node in nodes)

    run(scenario, {"controller.quorum.fetch.max.bytes": "1"})


def test_voter_that_has_lost_its_snapshot_saves_the_log_that_it_discards():
    def files(node, suffix):
        found = node.copy_files(DIRECTORY)
        return {path: data for path, data in found.items() if path.endswith(suffix) and data}

    async def scenario(nodes):
        node = nodes[0]
        await start(*nodes)
        await until(lambda: f"{DIRECTORY}/{0:020d}.log" not in node.copy_files(DIRECTORY), 80)
        await asyncio.sleep(1)
        node.crash(power=False)
        segments = files(node, ".log")
        for path in files(node, ".checkpoint"):
            node.disk.mount().unlink(path)
        await start(node)
        assert segments[max(segments)] in files(node, ".cut").values()

    settings = {
        "metadata.log.max.record.bytes.between.snapshots": "300",
        "metadata.log.segment.ms": "500",
        "metadata.max.retention.bytes": "1",
    }
    run(scenario, settings)
