"""Voters that lose their disks, and the messages of a node that cannot start.

To run more seeds, use `python -m minikafka.sim --workload disks --nodes any --seeds 1000`.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from itertools import combinations
from uuid import UUID

import pytest

from minikafka.server.log.formats.checkpoints import META_PROPERTIES, MetaProperties
from minikafka.server.raft_runtime.committed import COMMITTED_FILE
from minikafka.sim.cluster.lost_disks import DISK_FAULTS, GROWN, LostDisksScenario, run_lost_disks
from minikafka.sim.cluster.metadata_checker import DIRECTORY
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.cluster.watcher import quorum_of
from minikafka.sim.loop import simulation
from minikafka.sim.name_service import LookupFault
from minikafka.sim.node import LOG_DIR, BrokerNode
from minikafka_client import Admin, NewTopic


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("disk_fault", DISK_FAULTS)
def test_disk_loss_never_discards_committed_metadata(disk_fault: str, seed: int) -> None:
    assert run_lost_disks(seed, faults=[disk_fault]).violations == []


def play(topology: str, scenario: Callable[[list[BrokerNode]], Awaitable[None]]) -> None:
    with simulation("lost disks") as loop:
        nodes = make_nodes(loop, TOPOLOGIES[topology], {}, dynamic_voters=False)

        async def run() -> None:
            await scenario(nodes)

        loop.run_until_complete(run())


def test_startup_logs_the_voters_that_it_waits_for(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        nodes[0].start()
        await asyncio.sleep(30)
        assert not nodes[0].is_serving
        nodes[1].start()
        await asyncio.sleep(5)
        assert nodes[0].is_serving

    caplog.set_level(logging.INFO)
    play("3", scenario)
    warnings = [line for line in caplog.messages if line.startswith("waiting for a leader")]
    assert len(warnings) == 2
    assert "2 of the 3 voters: node 2 at b2:9093 (" in warnings[0]
    assert "node 3 at b3:9093 (" in warnings[0]
    assert any("is the quorum leader after" in line for line in caplog.messages)


def test_sole_voter_does_not_truncate_corrupt_metadata() -> None:
    segment = f"{DIRECTORY}/{0:020d}.log"

    async def starts_on(node: BrokerNode, files: dict[str, bytes]) -> bool:
        node.replace_files(files)
        node.start()
        await asyncio.sleep(2)
        is_serving = node.is_serving
        node.crash(power=False)
        return is_serving

    async def scenario(nodes: list[BrokerNode]) -> None:
        (node,) = nodes
        assert await starts_on(node, node.copy_files())
        files = node.copy_files()
        damaged = files | {segment: files[segment][:150] + b"!" + files[segment][151:]}
        assert not await starts_on(node, damaged)
        assert "the longest of their copies" in str(node.failure)
        assert COMMITTED_FILE not in str(node.failure)
        assert node.copy_files()[segment] == damaged[segment]
        del damaged[f"{DIRECTORY}/{COMMITTED_FILE}"]
        assert await starts_on(node, damaged)
        copied_while_written = files | {segment: files[segment][:-5]}
        assert await starts_on(node, copied_while_written)

    play("1", scenario)


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("is_standalone", [False, True])
def test_voter_from_another_cluster_does_not_stop_other_nodes(is_standalone: bool) -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        foreign_node, *others = nodes
        for node in nodes:
            node.start()
        await asyncio.sleep(5)
        foreign_node.crash(power=False)
        foreign_node.replace_files({})
        foreign_node.cluster_id = "A" * 21 + "g"
        if is_standalone:
            foreign_node.configure({"controller.quorum.voters": "1@b1:9093"})
        foreign_node.start()
        await asyncio.sleep(10)
        assert [node.failure for node in others] == [None, None]
        assert is_standalone or "of its quorum does not" in str(foreign_node.failure)

    play("3", scenario)


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("topology", ["3", "1+3"])
def test_running_nodes_survive_names_that_briefly_lead_to_another_cluster(topology: str) -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        loop, names = nodes[0].loop, [node.host for node in nodes]
        voters = [plan for plan in TOPOLOGIES[topology] if plan.is_controller]
        plans = tuple(plan._replace(machine=f"other-{plan.machine}") for plan in voters)
        others = make_nodes(loop, plans, {}, dynamic_voters=False)
        for other in others:
            other.replace_files({})
            other.cluster_id = "A" * 21 + "g"
        for node in (*nodes, *others):
            node.start()
        await asyncio.sleep(3)
        stale = {other.host.removeprefix("other-"): other.machine for other in others}
        with loop.name_service.suffering(LookupFault(stale, names, stale=stale)):
            for link in combinations(names, 2):
                loop.network.reset(*link)
            await asyncio.sleep(3)
        await asyncio.sleep(3)
        assert [node.failure for node in nodes] == [None] * len(nodes)
        async with Admin(nodes[-1].address) as admin:
            await admin.create_topic(NewTopic("orders", 1, 3))

    play(topology, scenario)


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize(
    ("settings", "failure"),
    [
        ({}, "of its quorum does not"),
        (
            {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
            "denied access",
        ),
    ],
)
def test_other_cluster_at_a_stored_address_stops_a_node_only_if_its_settings_lead_there(
    settings: dict[str, str], failure: str
) -> None:
    async def scenario() -> None:
        home = f"{controller.host}:9093"
        controller.configure({"advertised.listeners": "CONTROLLER://other:9093"})
        for node in (controller, broker):
            node.start()
        await asyncio.sleep(5)
        assert broker.is_serving
        for node in (controller, broker):
            node.crash(power=False)
        controller.configure({"advertised.listeners": f"CONTROLLER://{home}"})
        for node in (other, broker, controller):
            node.start()
            await asyncio.sleep(3)
        assert (broker.failure, broker.is_serving) == (None, True)
        for node in (controller, broker):
            node.crash(power=False)
        controller.replace_files(other.copy_files())
        controller.cluster_id = other.cluster_id
        controller.configure({"controller.quorum.voters": f"11@{home}", **settings})
        for node in (controller, broker):
            node.start()
        await asyncio.sleep(3)
        assert failure in str(broker.failure)

    with simulation("other cluster") as loop:
        controller, broker = make_nodes(loop, TOPOLOGIES["1+3"][:2], {}, dynamic_voters=True)
        plan = TOPOLOGIES["1+3"][0]._replace(machine="other")
        (other,) = make_nodes(loop, (plan,), settings, dynamic_voters=False)
        other.replace_files({})
        other.cluster_id = "A" * 21 + "g"
        loop.run_until_complete(scenario())


SHORT_LOG = {
    "metadata.log.max.record.bytes.between.snapshots": "300",
    "metadata.max.retention.bytes": "1",
}


async def administer(node: BrokerNode, task: Callable[[Admin], Awaitable[object]]) -> None:
    async def run() -> None:
        async with Admin(node.address) as admin:
            await task(admin)

    await node.loop.machine(f"admin at {node.loop.time()}").start(run)


def replace_disk(node: BrokerNode) -> None:
    path = f"{LOG_DIR}/{META_PROPERTIES}"
    node.crash(power=False)
    old = MetaProperties.decode(node.copy_files()[path])
    new = MetaProperties(old.node_id, old.cluster_id, UUID(int=1000 + old.node_id))
    node.replace_files({path: new.encode()})


async def start_with_a_topic(nodes: list[BrokerNode]) -> None:
    """Start the nodes and create a topic. All nodes except the first controller trim their logs."""
    for node in nodes:
        node.configure({} if node is nodes[0] else SHORT_LOG)
        node.start()
    await asyncio.sleep(5)
    await administer(nodes[-1], lambda admin: admin.create_topic(NewTopic("t", 3, 1)))
    await asyncio.sleep(1)


async def recovers_from_snapshot(node: BrokerNode) -> bool:
    await asyncio.sleep(20)
    node.start()
    await asyncio.sleep(5)
    return node.is_serving and any(
        path.endswith(".checkpoint") for path in node.copy_files() if DIRECTORY in path
    )


@pytest.mark.usefixtures("quiet")
def test_controller_rejoins_after_all_topics_and_brokers_were_replaced() -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        await start_with_a_topic(nodes)
        nodes[0].crash(power=False)
        await administer(nodes[-1], lambda admin: admin.delete_topic("t"))
        for broker in nodes[3:]:
            replace_disk(broker)
            broker.start()
        assert await recovers_from_snapshot(nodes[0]), nodes[0].failure

    play("3+3", scenario)


@pytest.mark.usefixtures("quiet")
def test_controller_rejoins_if_last_known_commit_is_inside_a_batch() -> None:
    """After an unclean shutdown, a broker's registration shares its batch with other changes."""

    async def scenario(nodes: list[BrokerNode]) -> None:
        await start_with_a_topic(nodes)
        nodes[-1].crash(power=True)
        nodes[-1].start()
        await asyncio.sleep(15)
        nodes[0].crash(power=False)
        files = nodes[0].copy_files()
        del files[f"{DIRECTORY}/{COMMITTED_FILE}"]
        nodes[0].replace_files(files)
        assert await recovers_from_snapshot(nodes[0]), nodes[0].failure

    play("3+3", scenario)


@pytest.mark.usefixtures("quiet")
def test_broker_with_only_quotas_rejects_a_foreign_snapshot() -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        controller, old, new, _ = nodes
        empty = controller.copy_files()
        controller.start()
        old.start()
        await asyncio.sleep(2)
        limits = {"producer_byte_rate": 1e6}
        await administer(old, lambda admin: admin.alter_client_quotas({"user": "u"}, limits))
        await asyncio.sleep(1)
        old.crash(power=False)
        controller.crash(power=False)
        controller.replace_files(empty)
        controller.configure(SHORT_LOG)
        controller.start()
        for _ in range(2):  # The second registration lands beyond the end of the old log.
            new.crash(power=False)
            new.start()
            await asyncio.sleep(15)
        assert not await recovers_from_snapshot(old)
        assert "contains none of this node's" in str(old.failure)

    play("1+3", scenario)


@pytest.mark.usefixtures("quiet")
def test_running_broker_does_not_register_with_an_empty_controller() -> None:
    """The broker cannot fetch from the new controller, so only its heartbeats arrive there."""

    async def scenario(nodes: list[BrokerNode]) -> None:
        controller, broker = nodes[:2]
        empty = controller.copy_files()
        for node in (controller, broker):
            node.start()
        await asyncio.sleep(2)
        quorum_of(broker.broker)._driver._history.send = lambda *_: None
        await asyncio.sleep(1)
        controller.crash(power=False)
        controller.replace_files(empty)
        controller.start()
        await asyncio.sleep(10)
        assert controller.is_serving
        assert broker.is_serving
        assert not quorum_of(controller.broker).image.brokers

    play("1+3", scenario)


@pytest.mark.parametrize(("topology", "is_safe"), [("3+3", True), ("3", False)])
def test_only_new_voters_without_topics_may_adopt_the_original_metadata(
    topology, is_safe, monkeypatch
):
    async def all_have_the_original_topics(scenario):
        await scenario._start(scenario._nodes)
        scenario._topics = await scenario._make_history(list(scenario._nodes), "old")
        await scenario._until_known(scenario._nodes)
        scenario._require_conflict()

    monkeypatch.setattr(LostDisksScenario, "run", all_have_the_original_topics)
    assert (run_lost_disks(1, topology=topology, faults=[GROWN]).violations == []) == is_safe
