"""Runs an operator's everyday procedures on three default nodes, while all clients are at work.

The nodes, the commands and the SDK come from one installation. The commands are read from today's
manual.
"""

import re
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from harness.brokers.broker import Software
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S, wait_for_preferred_leaders
from harness.brokers.cluster_node import Node
from harness.documents import shell_blocks, table_rows
from harness.guides import blocks
from operating.changed_defaults.releases import Release
from operating.everyday.audit import Outcome, audit
from operating.everyday.load import (
    CLIENTS,
    PARTITION_COUNT,
    SERVICE,
    Application,
    Load,
    topic_of,
)

from minikafka_client.blocking import Admin

TOPICS = [topic_of(each) for each in CLIENTS]
_NEEDED_SETTINGS = (
    *("process.roles=", "node.id=", "log.dirs=", "listeners=", "advertised.listeners="),
    *("controller.quorum.voters=", "controller.listener.names="),
)


class Site(NamedTuple):
    directory: Path
    cluster: RunningCluster
    terminal: Release
    load: Load


def keep_defaults(node: Node) -> None:
    """Remove the settings that the harness adds, such as those for replication and groups."""
    lines = node.properties_file.read_text().splitlines(keepends=True)
    node.properties_file.write_text("".join(x for x in lines if x.startswith(_NEEDED_SETTINGS)))


def rolling_restart(site: Site) -> None:
    steps, election = blocks("operating/upgrading.md", "Rolling restart")
    for node in site.cluster.nodes:
        for command in re.findall(r"(?m)^\$ (.*)", steps.text):
            if command == "systemctl restart minikafka":
                with site.load.busy():
                    assert node.stop(CLUSTER_TIMEOUT_S) == 0
                node.start()
            else:
                site.terminal.run(command)
    with site.load.busy():
        site.terminal.run(election.text)
    for topic in TOPICS:
        wait_for_preferred_leaders(site.cluster, topic)


def adding_a_broker(site: Site) -> None:
    remove_controller, spread = shell_blocks("operating/growing.md", "Adding a broker")
    added = Node(site.directory / "added", Software.MINIKAFKA, max(site.cluster.node_ids) + 1)
    added.configure(site.cluster.node_settings)
    keep_defaults(added)
    file = str(added.properties_file)
    site.terminal.run(remove_controller.replace("/etc/minikafka/server.properties", file))
    site.terminal.serve(added)
    with site.load.busy():
        site.terminal.run(spread)
    partitions = [each for x in site.cluster.metadata(*TOPICS).topics for each in x.partitions]
    assert any(each.leader_id == added.node_id for each in partitions)


def adding_partitions(site: Site) -> None:
    """Most libraries would notice the partitions only after five or ten minutes, or never.

    So the producers restart, and then the consumers, except for the SDK's.
    """
    tasks = dict(table_rows("reference/cli.md", "Twenty daily tasks"))
    _, command = tasks["Create a topic, or add partitions"].split("<br>")
    command = command.replace("12", str(2 * PARTITION_COUNT))
    site.terminal.run("\n".join(f"minikafka {command.replace('orders', x)}" for x in TOPICS))
    site.load.wait_for_progress()
    site.load.restart_producers()
    site.load.wait_for_progress()
    applications = site.load.applications
    site.load.restart_consumers(x for x in applications if x.client not in ("minikafka", SERVICE))
    site.load.wait_for_progress(2 * PARTITION_COUNT)


def restarting_a_service(site: Site) -> None:
    """Restart each application in place, and then replace its consumer without a pause."""
    site.load.restart_consumers(site.load.applications)
    site.load.restart_producers()
    site.load.wait_for_progress()
    site.load.replace_consumers()


type Procedure = Callable[[Site], None]
PROCEDURES = (rolling_restart, adding_a_broker, adding_partitions, restarting_a_service)


def wait_for_commits(site: Site) -> None:
    """Wait until each group has an offset in each partition, as one that has run for a while."""
    with Admin(site.cluster.bootstrap) as admin:

        def has_committed(each: Application) -> bool:
            return len(admin.list_group_offsets(each.group)) == PARTITION_COUNT

        site.load.wait_for("the first commits", has_committed)


def run(procedure: Procedure, installation: Path, directory: Path) -> dict[str, Outcome]:
    """Run a procedure on a new cluster, and return what has happened to each client."""
    with ExitStack() as cleanup:
        cluster = RunningCluster(directory, software=Software.MINIKAFKA)
        terminal = Release(installation, directory, {}, cleanup)
        terminal.install_on(*cluster.nodes)
        for node in cluster.nodes:
            keep_defaults(node)
        cleanup.enter_context(cluster)
        for topic in TOPICS:
            cluster.create_topic(topic, PARTITION_COUNT, replicas=-1)
        cluster.coordinator("any")  # This creates the offsets topic, which a used cluster has.
        cluster.wait_in_sync("__consumer_offsets")
        load = Load(cluster.bootstrap, installation, cleanup)
        site = Site(directory, cluster, terminal, load)
        load.wait_for_progress()
        wait_for_commits(site)
        procedure(site)
        return audit(cluster, load)
