"""Upgrades a secured cluster from 0.14.0 under load, with keys and ACLs that did nothing there."""

import asyncio
from pathlib import Path

import pytest
from harness.brokers.broker import Software, free_port, wait_for_output
from harness.brokers.cluster import SETTINGS, RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.brokers.cluster_node import Node
from harness.project_files import ROOT
from harness.tools.commands import Commands
from harness.waiting import wait_until
from long_runs.cluster_kills.loaded_cluster import Load, loaded
from long_runs.cluster_kills.run import TOPIC
from operating.test_earlier_releases import check_out
from operating.test_upgrading_secured_clusters import (
    AUTHORITY,
    LOGIN,
    check_as_the_guide_says,
    refusals,
    secured,
)

from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka_client import ResourceType, blocking

RELEASE = "1ff64ff9"
YEAR_MS = str(365 * 86_400_000)
MISTAKES = {"log.retention.days": "365", "listener.name.partners.ssl.client.auth": "required"}
CORRECTED = {"log.retention.ms": YEAR_MS, "listener.name.partner.ssl.client.auth": "required"}
#: This ACL does nothing on 0.14.0, and would stop the load on an upgraded node.
DORMANT = "--deny-principal User:shop --deny-host ::ffff:127.0.0.1 --operation write --topic *"
INEFFECTIVE = "--deny-principal User:shop --operation read --topic wages*"
EFFECTIVE = INEFFECTIVE.removesuffix("*") + " --resource-pattern-type prefixed"


def upgrade(node: Node, cluster: RunningCluster, load: Load) -> None:
    if node.process is not None:
        assert node.stop(CLUSTER_TIMEOUT_S) == 0
    node.packages = ROOT
    node.output_file.unlink()
    node.spawn()
    wait_for_output(node, f"node {node.node_id} of cluster {cluster.cluster_id} listens on")
    cluster.wait_unfenced()
    cluster.wait_in_sync(TOPIC)
    load.wait_for_progress()


def doctor_codes(commands: Commands) -> set[str]:
    report = commands.json("doctor", "--watch", "0", code=None)
    return {each["code"] for each in report["findings"]}


@pytest.mark.timeout(600)
def test_only_the_node_whose_steps_are_skipped_stops(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, 3, software=Software.MINIKAFKA)
    packages, commands = check_out(RELEASE, tmp_path / "release"), Commands(cluster.bootstrap)
    (trusted := tmp_path / "ca.pem").write_text(AUTHORITY.pem)
    nodes = ";".join(f"User:CN=node-{each}" for each in cluster.node_ids)
    shared = SETTINGS | {
        "controller.quorum.voters": ",".join(each.as_voter for each in cluster.nodes),
        "ssl.truststore.location": str(trusted),
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "super.users": f"{nodes};User:ANONYMOUS",
    }
    files, ports = {}, {node: free_port() for node in cluster.nodes}
    bootstrap = ",".join(f"{node.host}:{port}" for node, port in ports.items())
    for node in cluster.nodes:
        files[node] = shared | secured(node, "broker,controller", str(trusted), ports[node])
        node.configure(files[node] | MISTAKES)
        node.packages = packages
    try:
        cluster.format()
        for node in cluster.nodes:
            node.spawn()
        cluster.wait_unfenced()
        for acl in (f"--allow-principal User:shop --topic {TOPIC}", DORMANT, INEFFECTIVE):
            commands.run("acls", "add", *acl.split())
        for node in cluster.nodes:
            listing = Commands(node.bootstrap)
            wait_until(lambda at=listing: "wages*" in at.run("acls", "list").out)
        with loaded(cluster, login=LOGIN | {"ca": str(trusted), "bootstrap": bootstrap}) as load:
            first, second, _ = cluster.nodes
            assert first.stop(CLUSTER_TIMEOUT_S) == 0
            first.packages = ROOT
            first.spawn()
            assert first.process.wait(CLUSTER_TIMEOUT_S) == 2
            assert all(key in first.output_tail(5) for key in MISTAKES)
            assert f"log.retention.ms={YEAR_MS}" in first.output_tail(5)
            first.kill()
            load.wait_for_progress()

            # From here on, the operator follows the guide and the changelog.
            report = check_as_the_guide_says(second, tmp_path)
            assert all(each in report for each in (*MISTAKES, "cannot start", "wages*"))
            assert "::ffff:127.0.0.1" in commands.run("acls", "list").out
            commands.run("acls", "remove", *DORMANT.split(), "--yes")
            for node in cluster.nodes:
                found = asyncio.run(refusals(node))
                assert all(key in found for key in MISTAKES)
                node.configure(files[node] | CORRECTED)
                assert not asyncio.run(refusals(node))
                upgrade(node, cluster, load)

            assert "ineffective-deny" in doctor_codes(commands)
            commands.run("acls", "add", *EFFECTIVE.split())
            commands.run("acls", "remove", *INEFFECTIVE.split(), "--yes")
            wait_until(lambda: "ineffective-deny" not in doctor_codes(commands))
            with blocking.Admin(cluster.bootstrap) as admin:
                configs = admin.describe_configs(ResourceType.TOPIC, TOPIC)
            assert configs["retention.ms"].value == YEAR_MS
            load.verify()
    finally:
        cluster.kill()
