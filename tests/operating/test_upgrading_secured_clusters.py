"""Upgrades secured clusters from 0.13.0 under load, with settings that are now refused."""

from copy import copy
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import Listener, Software, free_port, listener_settings, wait_for_output
from harness.brokers.cluster import SETTINGS, RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.brokers.cluster_node import Node
from harness.guides import Reader
from harness.project_files import ROOT
from harness.security.certificates import Identity
from harness.security.logins import PLAIN
from harness.tools.examinations import examine_at_home
from harness.waiting import eventually
from long_runs.cluster_kills.loaded_cluster import loaded
from long_runs.cluster_kills.run import TOPIC
from operating.test_earlier_releases import check_out
from operating.test_upgrading_guide import CHECK, installing

from minikafka_client import Admin, ResourceType

RELEASE = "b8cf65ac"
AUTHORITY = Identity("CN=root")
STORED = "listener.name.partner.ssl.client.auth"
IGNORE = "minikafka.ignore.dynamic.network.configs"
LOGIN = {"security": "SASL_SSL", "mechanism": "PLAIN", "user": "shop", "password": "secret"}
TOKEN_KEY = "delegation.token.secret.key"


def secured(node: Node, roles: str, trusted: str, login_port: int) -> dict[str, str]:
    """Return settings with mutual TLS between the nodes, and with passwords for the load. PARTNER
    lacks a trust store. Only the test's own checks use PLAINTEXT.
    """
    extra = [Listener(name, free_port(), "SSL") for name in ("INTERNAL", "PARTNER")]
    extra.append(Listener("LOGIN", login_port, "SASL_SSL"))
    identity = Identity(f"CN=node-{node.node_id}", AUTHORITY)
    return listener_settings(node, *extra, roles=roles, controller_protocol="SSL") | {
        "inter.broker.listener.name": "INTERNAL",
        "ssl.keystore.location": identity.write_pem(node.directory / "node.pem"),
        "listener.name.internal.ssl.truststore.location": trusted,
        "listener.name.controller.ssl.truststore.location": trusted,
        "ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.login.plain.sasl.jaas.config": f'{PLAIN} user_shop="secret";',
    }


def check_as_the_guide_says(node: Node, directory: Path) -> str:
    """Install this version in a separate environment, and return the report of its doctor."""
    (directory / "minikafka").symlink_to(ROOT)
    paths = {"/etc/minikafka/server.properties": str(node.properties_file)}
    paths["/opt/"] = f"{directory}/"
    with Reader(directory, node.bootstrap, replace=paths) as reader:
        command = reader.start(f"unset MINIKAFKA_BOOTSTRAP_SERVER\n{installing('HEAD', CHECK)}")
        command.wait(CLUSTER_TIMEOUT_S)
        return " ".join(" ".join(command.lines).split())


async def refusals(node: Node) -> str:
    """Return the problems of this version's doctor that would prevent the node's next start."""
    problems = (each.problem for each in (await examine_at_home(node)).findings)
    return " ".join(each for each in problems if "cannot start" in each)


async def store(cluster: RunningCluster, node: Node, value: str | None) -> None:
    async with Admin(cluster.bootstrap) as admin:
        await admin.alter_configs(ResourceType.BROKER, node.node_id, {STORED: value})


@pytest.mark.timeout(600)
@pytest.mark.parametrize("controllers", [0, 3], ids=["combined", "dedicated controllers"])
async def test_only_a_node_whose_steps_are_skipped_stops(controllers: int, tmp_path: Path) -> None:
    everything = RunningCluster(tmp_path, 3 + controllers, software=Software.MINIKAFKA)
    brokers, dedicated = everything.nodes[:3], everything.nodes[3:]
    cluster, packages = copy(everything), check_out(RELEASE, tmp_path / "release")
    cluster.nodes = brokers
    (trusted := tmp_path / "ca.pem").write_text(AUTHORITY.pem)
    quorum = {"controller.quorum.voters": ",".join(e.as_voter for e in dedicated or brokers)}
    steps = {"ssl.truststore.location": str(trusted), TOKEN_KEY: "real"}
    files, login_ports = {}, {node: free_port() for node in everything.nodes}
    login = LOGIN | {"ca": str(trusted)}
    login["bootstrap"] = ",".join(f"{node.host}:{login_ports[node]}" for node in brokers)
    broker_roles = "broker" if dedicated else "broker,controller"
    for node in everything.nodes:
        roles = "controller" if node in dedicated else broker_roles
        files[node] = SETTINGS | quorum | secured(node, roles, str(trusted), login_ports[node])
        node.configure(files[node] | {TOKEN_KEY: "${vault:key}"})
        node.packages = packages

    def upgrade(node: Node) -> None:
        if node.process is not None:
            assert node.stop(CLUSTER_TIMEOUT_S) == 0
        node.packages = ROOT
        node.output_file.unlink()
        node.spawn()
        wait_for_output(node, f"node {node.node_id} of cluster {everything.cluster_id} listens on")
        cluster.wait_unfenced()
        cluster.wait_in_sync(TOPIC)
        load.wait_for_progress()

    try:
        everything.format()
        for node in everything.nodes:
            node.spawn()
        cluster.wait_unfenced()
        with loaded(cluster, login=login) as load:
            for node in brokers:
                await store(cluster, node, "none")

            first, *others = everything.nodes
            assert first.stop(CLUSTER_TIMEOUT_S) == 0
            first.packages = ROOT
            attempts = [({TOKEN_KEY: "${vault:key}"}, 2, TOKEN_KEY), (steps, 1, IGNORE)]
            for settings, status, named in attempts:
                first.configure(files[first] | settings)
                first.spawn()
                assert first.process.wait(CLUSTER_TIMEOUT_S) == status
                assert named in first.output_tail(5)
                first.kill()
                load.wait_for_progress()
            first.configure(files[first] | steps | {IGNORE: "true"})
            upgrade(first)
            await store(cluster, first, None)
            first.configure(files[first] | steps)
            upgrade(first)

            report = check_as_the_guide_says(others[0], tmp_path)
            assert (TOKEN_KEY in report, "required away from PARTNER" in report) == (True, True)
            for node in others:
                assert TOKEN_KEY in (found := await refusals(node))
                node.configure(files[node] | {TOKEN_KEY: "real"})
                if node in brokers:
                    assert "required away from PARTNER" in found
                    await store(cluster, node, None)
                    await eventually(partial(refusals, node), lambda text: "truststore" in text)
                node.configure(files[node] | steps)
                assert not await refusals(node)
                upgrade(node)
            load.verify()
    finally:
        everything.kill()
