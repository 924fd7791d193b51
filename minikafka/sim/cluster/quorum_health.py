"""Checks that the quorum has recovered, which the state of the partitions does not show."""

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.watcher import quorum_of


def describe_unhealthy_quorum(cluster: SimCluster) -> str:
    """Describe a node that lacks committed metadata or has a wrong stored address, or return "".

    The remaining voters may hide either fault until one of them fails.
    """
    for node_id, node in cluster.nodes.items():
        quorum = quorum_of(node.broker) if node.broker is not None else None
        if quorum is None or quorum.node.high_watermark < cluster.metadata.end_offset:
            return f"node {node_id} does not follow the metadata log"
        for voter in quorum.node.voters if cluster.parameters.dynamic_voters else ():
            listeners = cluster.nodes[voter.node_id].settings.advertised_controller_listeners()
            advertised = [(each.name, each.host, each.port) for each in listeners]
            if sorted(voter.endpoints) != sorted(advertised):
                return f"voter {voter.node_id} is stored as {voter.endpoints}, not as {advertised}"
    return ""
