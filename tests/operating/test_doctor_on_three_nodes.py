"""Tests the doctor on clusters that are healthy, have lost nodes, or are misconfigured."""

import asyncio
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import Software, free_port, target, wait_for_output
from harness.brokers.cluster import RunningCluster
from harness.tools.examinations import codes, examine, examine_at_home, found, until_found

from minikafka.doctor import examine_addresses
from minikafka.doctor.node_examination import NodeStart, examine_node
from minikafka_client import Admin, Consumer, NewTopic, Producer

SMALL = {"transaction.state.log.num.partitions": "1"}


@pytest.mark.parametrize("dynamic", [False, True])
async def test_from_health_to_the_loss_of_the_majority(tmp_path: Path, dynamic: bool) -> None:
    with RunningCluster(tmp_path, settings=SMALL, dynamic=dynamic) as cluster:
        first, second, third = cluster.nodes
        at = first.bootstrap
        assert not (await examine(cluster.bootstrap)).findings
        async with Admin(at) as admin, Producer(at, transactional_id="once") as producer:
            await admin.create_topic(NewTopic("orders", 6))
            await admin.create_topic(NewTopic("single", 3, 1))
            async with producer.transaction():
                await producer.send_many("orders", [b"one", b"two"])
            async with Consumer(at, "orders", group="billing", start="earliest") as consumer:
                await anext(aiter(consumer))
                report = await examine(at, watch_s=8)
            assert not report.findings
            assert found(report, "one-replica").subjects == ("single",)
            for node in cluster.nodes:
                assert not (await examine_at_home(node)).findings
            await admin.create_topic(NewTopic("strict", 1, configs={"min.insync.replicas": 3}))
        await until_found(partial(examine, at), "min-isr-is-all-replicas")

        hastily = partial(examine_addresses, at, {}, watch_s=0)
        third.pause()
        await until_found(hastily, "broker-down", "only-replica-away")
        third.kill()
        report = await until_found(hastily, "broker-down", "only-replica-away", "under-replicated")
        assert (
            "now that a broker is unavailable" in found(report, "min-isr-is-all-replicas").problem
        )
        assert found(report, "broker-down").subjects == (str(third.node_id),)

        second.kill()
        await until_found(hastily, "no-controller")
        first.kill()
        first.spawn()
        report = await until_found(partial(examine_at_home, first, 3), "no-majority")
        named = found(report, "no-majority").subjects
        assert {second.controller_address, third.controller_address} <= set(named)


async def test_advertised_addresses_that_are_mixed_up(tmp_path: Path) -> None:
    """One listener advertises the same address for all brokers.

    Another is missing on one broker.
    """
    cluster = RunningCluster(tmp_path)
    balanced, partial_ = ([free_port() for _ in cluster.nodes] for _ in range(2))
    for node, one, other in zip(cluster.nodes, balanced, partial_, strict=True):
        own = f"PLAINTEXT://{node.bootstrap}"
        own += "" if node is cluster.nodes[2] else f",PARTIAL://127.0.0.1:{other}"
        names = ("PLAINTEXT", "CONTROLLER", "BALANCED", "PARTIAL")
        listeners = {
            "listeners": f"{own},BALANCED://127.0.0.1:{one},CONTROLLER://{node.controller_address}",
            "advertised.listeners": f"{own},BALANCED://127.0.0.1:{balanced[0]}",
            "listener.security.protocol.map": ",".join(f"{name}:PLAINTEXT" for name in names),
        }
        node.configure(cluster.node_settings | listeners)
    with cluster:
        cluster.create_topic("orders", 3)
        report = await examine(f"127.0.0.1:{balanced[0]}")
        assert codes(report) == ["advertised-elsewhere"] * 2
        assert "but broker 0 responds there" in report.summary
        report = await until_found(partial(examine, f"127.0.0.1:{partial_[0]}"), "listener-missing")
        assert codes(report) == ["listener-missing"]


@pytest.mark.parametrize("dynamic", [False, True])
async def test_wrong_addresses_that_only_nodes_use(tmp_path: Path, dynamic: bool) -> None:
    """One controller advertises an unused port, and one broker the port of another broker."""
    cluster = RunningCluster(tmp_path, dynamic=dynamic)
    first, _, third = cluster.nodes
    inner = [f"127.0.0.1:{free_port()}" for _ in cluster.nodes]
    nowhere = f"127.0.0.1:{free_port()}"
    start = NodeStart(str(first.properties_file))

    def configure(node, inner_as: str, controller_as: str) -> None:
        listeners = f"PLAINTEXT://{node.bootstrap},INNER://{{}},CONTROLLER://{{}}"
        own = inner[cluster.nodes.index(node)]
        names = ("PLAINTEXT", "CONTROLLER", "INNER")
        settings = {
            "listeners": listeners.format(own, node.controller_address),
            "advertised.listeners": listeners.format(inner_as, controller_as),
            "inter.broker.listener.name": "INNER",
            "listener.security.protocol.map": ",".join(f"{name}:PLAINTEXT" for name in names),
        }
        node.configure(cluster.node_settings | settings)

    for node, own in zip(cluster.nodes, inner, strict=True):
        configure(node, own, node.controller_address)
    with cluster:
        for wrong, code in (
            (nowhere, "controller-address-unreachable"),
            (first.controller_address, "controller-address-elsewhere"),
        ):
            third.stop()
            configure(third, inner[0], wrong)
            third.start()
            report = await until_found(partial(examine, first.bootstrap), code)
            assert found(report, code).subjects == (wrong,)
            at_home = partial(examine_node, start, first.bootstrap, {}, watch_s=0)
            report = await until_found(at_home, code, "advertised-elsewhere")
            assert f"Controller {third.node_id} advertises {wrong}" in found(report, code).problem
            assert found(report, "advertised-elsewhere").subjects == (inner[0],)


async def test_empty_voters_that_formed_their_own_quorum(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path)
    old, *new = cluster.nodes
    old.configure({"controller.quorum.voters": old.as_voter})
    try:
        old.format_for(cluster.cluster_id, None)
        old.start()
        async with Admin(old.bootstrap) as admin:
            await admin.create_topic(NewTopic("orders", 1, 1))
        old.stop()
        old.configure(cluster.node_settings)
        for node in new:
            node.format_for(cluster.cluster_id, None)
            node.spawn()
        cluster.wait_unfenced(among=new)
        assert codes(await examine_at_home(old)) == ["voters-changed"]
        old.spawn()
        assert old.process is not None
        if target() is Software.MINIKAFKA:
            assert await asyncio.to_thread(old.process.wait, 90) == 1
            assert codes(await examine_at_home(old)) == ["metadata-conflict"]
        else:
            report = await until_found(partial(examine_at_home, old, 3), "stray-directories")
            assert "with empty logs form" in found(report, "stray-directories").remedy
    finally:
        cluster.kill()


async def test_nodes_of_one_cluster_id_with_different_topics(tmp_path: Path) -> None:
    """Each node was configured as the only voter of its own quorum."""
    cluster = RunningCluster(tmp_path, 2)
    try:
        for node in cluster.nodes:
            node.configure({"controller.quorum.voters": node.as_voter})
            node.format_for(cluster.cluster_id, None)
            node.start()
        async with Admin(cluster.nodes[0].bootstrap) as admin:
            await admin.create_topic(NewTopic("orders", 1, 1))
        assert found(await examine(cluster.bootstrap), "topics-differ").subjects == ("orders",)
    finally:
        cluster.kill()


@pytest.mark.parametrize("has_cluster_id", [False, True])
async def test_new_nodes_without_initial_voters(tmp_path: Path, has_cluster_id: bool) -> None:
    cluster = RunningCluster(tmp_path, 2, dynamic=True)
    try:
        for node in cluster.nodes if has_cluster_id else ():
            node.format_for(cluster.cluster_id, None, "--no-initial-controllers")
            node.spawn()
            wait_for_output(node, "waiting for a leader")
        assert codes(await examine_at_home(cluster.nodes[0])) == ["quorum-not-formatted"]
    finally:
        cluster.kill()
