"""A cluster of three brokers and a separate controller, at the feature levels of an older Kafka."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.brokers.broker import Software, listener_settings, replace_taken_ports
from harness.brokers.cluster import SETTINGS, RunningCluster
from harness.brokers.cluster_client import ClusterClient
from harness.brokers.cluster_node import Node
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka_client import Admin, ResourceType

ELR = "eligible.leader.replicas.version"


class SeparatedCluster(ClusterClient):
    """Brokers 1 to 3 have `min.insync.replicas=2`. Their controller has the default of 1."""

    def __init__(self, controller_node: Node, brokers: list[Node]) -> None:
        super().__init__(brokers)
        self.controller_node = controller_node


@contextmanager
def separated_cluster(
    directory: Path, release_version: str, software: Software = Software.MINIKAFKA
) -> Iterator[SeparatedCluster]:
    """Start the cluster, and create the topic `orders` with three replicas."""
    everything = RunningCluster(directory, 4, software=software)
    controller, *brokers = everything.nodes
    quorum = {"controller.quorum.voters": controller.as_voter}
    controller.configure(quorum | listener_settings(controller, roles="controller"))
    for node in brokers:
        node.configure(SETTINGS | quorum | listener_settings(node, roles="broker"))
    replace_taken_ports(everything.nodes)
    try:
        for node in everything.nodes:
            node.format_for(everything.cluster_id, None, "--release-version", release_version)
            node.spawn()
        cluster = SeparatedCluster(controller, brokers)
        cluster.wait_unfenced()
        cluster.create_topic("orders")
        yield cluster
    finally:
        everything.kill()


def has_elr(node: Node) -> bool:
    """Return whether a broker knows that eligible leader replicas are enabled."""
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1")
    with node.peer(60) as peer:
        features = peer.call(request, 3).finalized_features
    return any(each.name == ELR and each.max_version_level for each in features)


async def assert_elr_enabled(cluster: ClusterClient, min_isr: int) -> None:
    """Wait until all brokers have the feature, and assert that each has this minimum ISR."""
    cluster.until(f"{ELR} on all brokers", lambda: all(map(has_elr, cluster.nodes)))
    async with Admin(cluster.bootstrap) as admin:
        for node in cluster.nodes:
            configs = await admin.describe_configs(ResourceType.BROKER, node.node_id)
            assert configs["min.insync.replicas"].value == str(min_isr)
