"""The base class of the scenarios on old logs, and the requests that they share."""

from abc import abstractmethod
from typing import Any, ClassVar

from harness.brokers.broker import listener_settings
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.peer import Topic, batch_of

from bench.aged.histories import PRODUCER_ID, TOPIC
from bench.aged.observer import TIMEOUT_S, Observer
from bench.aged.old_logs import OldLogs
from bench.cluster.scenario import ClusterScenario
from bench.scenario import Figure, Figures
from bench.storage.traffic import connect, produce_when_ready
from minikafka.protocol.messages import list_offsets

LATEST, MAX_TIMESTAMP = -1, -3


class AgedScenario(ClusterScenario):
    """Gives new nodes old logs of `size_bytes`, and observes an event.

    Only the first node is a controller, so that the others can stop without losing the quorum.
    """

    fresh: ClassVar[bool] = True
    node_count = 1
    settings: tuple[tuple[str, str], ...] = (("min.insync.replicas", "1"),)

    def __init__(self, logs: OldLogs, size_bytes: int) -> None:
        self.logs = logs
        self.size_bytes = size_bytes
        # An internal topic rolls its segments at 100 MiB, and is compacted then.
        self.internal_bytes = min(size_bytes, 100_000_000)

    def run(self, cluster: RunningCluster) -> Figures:
        controller, *brokers = cluster.nodes
        settings = cluster.node_settings | {"controller.quorum.voters": controller.as_voter}
        controller.configure(settings)
        for node in brokers:
            node.configure(settings | listener_settings(node, roles="broker"))
        cluster.start()
        observer = Observer(cluster)
        self.observe(cluster, observer)
        return observer.figures

    @abstractmethod
    def observe(self, cluster: RunningCluster, observer: Observer) -> None:
        """Age the running cluster, and cause the event."""


def start_figures(event: str, label: str) -> tuple[Figure, ...]:
    """Describe what `Observer.starting` measures."""
    return (
        Figure(f"{event}_s", label, "s"),
        Figure(f"{event}_cpu_s", label, "CPU s"),
    )


def stop(*nodes: Node) -> None:
    for node in nodes:
        node.stop(TIMEOUT_S)


def list_offset(node: Node, timestamp: int, topic: str = TOPIC, index: int = 0) -> Any:
    wanted = list_offsets.ListOffsetsPartition(partition_index=index, timestamp=timestamp)
    topics = [list_offsets.ListOffsetsTopic(name=topic, partitions=[wanted])]
    with connect(node) as peer:
        response = peer.call(list_offsets.ListOffsetsRequest(replica_id=-1, topics=topics), 7)
    return response.topics[0].partitions[0]


def wait_for_leader(
    observer: Observer, node: Node, end_offset: int, topic: str = TOPIC, index: int = 0
) -> None:
    """Wait until the node serves the partition, and check that it has kept all records."""
    observer.until(
        f"node {node.node_id} to lead {topic}-{index}",
        lambda: not list_offset(node, LATEST, topic, index).error_code,
    )
    found = list_offset(node, LATEST, topic, index)
    assert found.offset == end_offset, f"the log should end at offset {end_offset}: {found}"


def produce_next(node: Node, sequence: int, value: bytes = b"new") -> None:
    """Write one more record as the producer of the old records."""
    batch = batch_of(value, producer_id=PRODUCER_ID, producer_epoch=0, base_sequence=sequence)
    with connect(node) as peer:
        produce_when_ready(Topic(peer, TOPIC), 0, batch)
