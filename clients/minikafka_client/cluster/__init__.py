"""A client's access to its cluster: metadata, connections, and requests with deadlines."""

from minikafka_client.cluster.cluster import Cluster
from minikafka_client.cluster.connections import COORDINATOR
from minikafka_client.cluster.dialer import SOFTWARE
from minikafka_client.cluster.metadata import Node, PartitionInfo, TopicChange, TopicInfo

__all__ = [
    "COORDINATOR",
    "SOFTWARE",
    "Cluster",
    "Node",
    "PartitionInfo",
    "TopicChange",
    "TopicInfo",
]
