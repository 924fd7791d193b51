"""Runs a cluster of several nodes as child processes.

Each node may be minikafka or Apache Kafka, and may switch from one to the other between two starts
on the same directory.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

from harness.brokers.broker import (
    BrokerDied,
    KafkaNotReady,
    Software,
    new_id,
    replace_taken_ports,
    target,
)
from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S, ClusterClient
from harness.brokers.cluster_node import Node
from harness.waiting import WaitTimedOut

# With three replicas and a minimum ISR of two, acknowledged data survives the loss of one node.
SETTINGS = {
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "offsets.topic.replication.factor": "3",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "share.coordinator.state.topic.replication.factor": "3",
    "share.coordinator.state.topic.min.isr": "2",
}


class RunningCluster(ClusterClient):
    """`count` combined nodes on fixed ports. Their directories outlive their processes."""

    def __init__(
        self,
        directory: Path,
        count: int = 3,
        settings: Mapping[str, str] | None = None,
        software: Software | Sequence[Software] | None = None,
        *,
        first_id: int = 0,
        dynamic: bool = False,
        hosts_and_launchers: Sequence[tuple[str, Sequence[str]]] | None = None,
    ) -> None:
        """`hosts_and_launchers` gives each node's address and launcher command.

        With `dynamic`, the voter set is stored in the metadata log (KIP-853).
        """
        chosen = software or target()
        kinds = [chosen] * count if isinstance(chosen, Software) else list(chosen)
        where = hosts_and_launchers or [("127.0.0.1", ())] * len(kinds)
        self.dynamic = dynamic
        self.cluster_id = new_id()
        self.settings = SETTINGS | dict(settings or {})
        super().__init__(
            Node(directory / f"node-{first_id + index}", kind, first_id + index, *location)
            for index, (kind, location) in enumerate(zip(kinds, where, strict=True))
        )
        self.node_settings = self.settings | self._quorum()
        for node in self.nodes:
            node.configure(self.node_settings)

    def _quorum(self) -> dict[str, str]:
        if self.dynamic:
            addresses = ",".join(node.controller_address for node in self.nodes)
            # This clears the static voter list that RunningBroker sets for a single node.
            return {
                "controller.quorum.voters": "",
                "controller.quorum.bootstrap.servers": addresses,
            }
        return {"controller.quorum.voters": ",".join(node.as_voter for node in self.nodes)}

    # -- lifecycle

    def __enter__(self) -> Self:
        if replace_taken_ports(self.nodes):
            self.node_settings |= self._quorum()
        try:
            self.format()
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def format(self) -> None:
        voters = None
        if self.dynamic:
            voters = ",".join(f"{node.as_voter}:{node.directory_id}" for node in self.nodes)
        for node in self.nodes:
            node.format_for(self.cluster_id, voters)

    def start(self, timeout_s: float = CLUSTER_TIMEOUT_S) -> None:
        """Start the nodes that are not running, and wait until each node lists all nodes."""
        for node in self.nodes:
            if node.process is None:
                node.spawn()
        try:
            self.wait_unfenced(timeout_s)
        except (BrokerDied, WaitTimedOut) as error:
            if all(node.software is Software.APACHE for node in self.nodes):
                raise KafkaNotReady(str(error)) from None
            raise

    def kill(self) -> None:
        """Kill all nodes with SIGKILL at the same time."""
        for node in self.nodes:
            if node.process is not None:
                node.process.kill()
        for node in self.nodes:
            node.kill()
