"""Sends requests to a running cluster to inspect it, to change it and to wait for its state."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from harness.brokers.broker import BrokerDied
from harness.brokers.cluster_node import RESPONSE_TIMEOUT_S, Node
from harness.protocol.peer import offsets_request
from harness.protocol.wire import SOCKET_TIMEOUT_S
from harness.waiting import wait_until
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.describe_cluster import DescribeClusterRequest
from minikafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
)
from minikafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.types import Message

CLUSTER_TIMEOUT_S = 180.0
_CREATED = (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS)
_TRANSIENT = (
    ErrorCode.LEADER_NOT_AVAILABLE,
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_CONTROLLER,
)


class ClusterClient:
    """The nodes of a cluster, with methods that send a request to any node that responds."""

    def __init__(self, nodes: Iterable[Node]) -> None:
        self.nodes = list(nodes)

    def __getitem__(self, node_id: int) -> Node:
        return next(node for node in self.nodes if node.node_id == node_id)

    @property
    def bootstrap(self) -> str:
        return ",".join(node.bootstrap for node in self.nodes)

    @property
    def node_ids(self) -> list[int]:
        return [node.node_id for node in self.nodes]

    def living(self) -> list[Node]:
        return [node for node in self.nodes if node.is_running]

    def others(self, *excluded: Node) -> list[Node]:
        return [node for node in self.nodes if node not in excluded]

    def assert_alive(self) -> None:
        for node in self.nodes:
            node.assert_alive()

    def ask(self, message: Message, version: int, among: Iterable[Node] | None = None) -> Any:
        """Send a request to one node after another, and return the first response.

        Raises ConnectionError if no node responds.
        """
        nodes = self.living() if among is None else list(among)
        # A request such as DeleteTopics must not be repeated while a node is still working on it.
        working_s = getattr(message, "timeout_ms", 0) / 1000
        # The first pass skips a node that hangs. The second pass allows for a busy machine.
        for timeout_s in (RESPONSE_TIMEOUT_S, SOCKET_TIMEOUT_S):
            slow = []
            for node in nodes:
                try:
                    with node.peer(timeout_s + working_s) as peer:
                        return peer.call(message, version)
                except TimeoutError:
                    slow.append(node)
                except OSError:
                    continue  # The node is starting or stopping.
            nodes = slow
        raise ConnectionError("no node responds")

    def until[Found](
        self, what: str, probe: Callable[[], Found | None], timeout_s: float = CLUSTER_TIMEOUT_S
    ) -> Found:
        """Call `wait_until`, tolerating failed connections and showing the nodes' logs on failure.

        Raises BrokerDied as soon as a node exits unexpectedly.
        """

        def probe_running_nodes() -> Found | None:
            for node in self.nodes:
                if node.process is not None and node.process.poll() is not None:
                    raise BrokerDied(f"node {node.node_id} exited: {node.output_tail()}")
            return probe()

        found = wait_until(
            probe_running_nodes,
            what=lambda: f"{what}\n{_log_tails(self)}\n",
            timeout_s=timeout_s,
            interval_s=0.01,
            tolerate=OSError,
        )
        assert found is not None
        return found

    def metadata(self, *topics: str, among: Iterable[Node] | None = None) -> Any:
        wanted = [MetadataRequestTopic(name=name) for name in topics]
        request = MetadataRequest(topics=wanted, allow_auto_topic_creation=False)
        return self.ask(request, 12, among)

    def partition(self, topic: str, index: int = 0) -> Any:
        """Return the Metadata entry of a partition, or None if the responding node does not know
        it.
        """
        (described,) = self.metadata(topic).topics
        found = [each for each in described.partitions if each.partition_index == index]
        return found[0] if found else None

    def leader(self, topic: str, index: int = 0) -> Node:
        """Wait until the partition has a leader, and return that node."""

        def leading() -> Node | None:
            found = self.partition(topic, index)
            return self[found.leader_id] if found is not None and found.leader_id >= 0 else None

        return self.until(f"a leader of {topic}-{index}", leading)

    def quorum(self) -> Any:
        """Return the DescribeQuorum result for the metadata log, or None if there is no leader."""
        topic = DescribeQuorumRequestTopicData(
            topic_name="__cluster_metadata",
            partitions=[DescribeQuorumRequestPartitionData(partition_index=0)],
        )
        answer = self.ask(DescribeQuorumRequest(topics=[topic]), 2)
        if answer.error_code or answer.topics[0].partitions[0].error_code:
            return None
        return answer.topics[0].partitions[0]

    def controller(self) -> Node:
        """Wait until the active controller is a running node, and return that node."""

        def leading() -> Node | None:
            found = self.quorum()
            if found is None or found.leader_id < 0:
                return None
            node = self[found.leader_id]
            return node if node.is_running else None

        return self.until("an active controller", leading)

    def coordinator(self, key: str, *, of_transaction: bool = False) -> Node:
        """Return the node that coordinates a group or a transactional id."""
        request = FindCoordinatorRequest(key_type=int(of_transaction), coordinator_keys=[key])

        def coordinating() -> Node | None:
            answer = self.ask(request, 4)
            (found,) = answer.coordinators
            return self[found.node_id] if found.error_code == ErrorCode.NONE else None

        return self.until(f"a coordinator of {key}", coordinating)

    # -- waiting

    def wait_unfenced(
        self, timeout_s: float = CLUSTER_TIMEOUT_S, among: Sequence[Node] = ()
    ) -> None:
        """Wait until the nodes in `among`, by default all nodes, list each other as brokers."""
        nodes = among or self.nodes
        wanted = {node.node_id for node in nodes}

        def listed() -> bool:
            # Metadata is not used here, because it lists a broker for some seconds after it exits.
            answers = (self.ask(DescribeClusterRequest(), 0, [node]) for node in nodes)
            return all(wanted <= {each.broker_id for each in found.brokers} for found in answers)

        self.until(f"{sorted(wanted)} to be unfenced", listed, timeout_s)

    def wait_in_sync(
        self, *topics: str, count: int = 3, timeout_s: float = CLUSTER_TIMEOUT_S
    ) -> None:
        """Wait until all partitions of the topics have a leader and `count` replicas in the ISR."""
        wait_for_partitions(
            self,
            f"{count} replicas of {topics} in sync",
            topics,
            lambda each: each.leader_id >= 0 and len(each.isr_nodes) == count,
            timeout_s,
        )

    # -- changing the cluster

    def create_topic(
        self,
        name: str,
        partitions: int = 1,
        replicas: int = 3,
        configs: Mapping[str, str] | None = None,
        assignment: Sequence[Sequence[int]] = (),
    ) -> None:
        """Create a topic, and wait until its replicas are in sync and its leaders serve it.

        `assignment` lists the replicas of each partition explicitly. With `replicas=-1`, the
        controller chooses, and must give the topic a replica on each node.
        """
        topic = CreatableTopic(
            name=name,
            num_partitions=-1 if assignment else partitions,
            replication_factor=-1 if assignment else replicas,
            assignments=[
                CreatableReplicaAssignment(partition_index=index, broker_ids=list(ids))
                for index, ids in enumerate(assignment)
            ],
            configs=[
                CreatableTopicConfig(name=key, value=value)
                for key, value in (configs or {}).items()
            ],
        )

        def created() -> bool:
            request = CreateTopicsRequest(topics=[topic], timeout_ms=10_000)
            (answer,) = self.ask(request, 7).topics
            code = answer.error_code
            assert code in (*_CREATED, *_TRANSIENT), f"{name}: {answer}"
            return code in _CREATED

        self.until(f"{name} to be created", created)
        count = len(assignment[0]) if assignment else replicas
        self.wait_in_sync(name, count=len(self.nodes) if count == -1 else count)
        wait_for_leaders_to_serve(self, name)

    def elect_preferred(self, topic: str, partitions: int) -> None:
        """Request a preferred leader election for each partition of the topic."""
        wanted = TopicPartitions(topic=topic, partitions=list(range(partitions)))
        request = ElectLeadersRequest(election_type=0, topic_partitions=[wanted], timeout_ms=10_000)
        self.until("an election", lambda: self.ask(request, 2).error_code == ErrorCode.NONE)


def wait_for_partitions(
    cluster: ClusterClient,
    what: str,
    topics: Sequence[str],
    accept: Callable[[Any], object],
    timeout_s: float = CLUSTER_TIMEOUT_S,
) -> None:
    """Wait until `accept` is true for all partitions of `topics` on every running broker.

    Each broker applies the metadata at its own pace, so asking one of them is not enough.
    """

    def is_accepted_on(node: Node) -> bool:
        described = cluster.metadata(*topics, among=[node]).topics
        return all(
            not topic.error_code and topic.partitions and all(map(accept, topic.partitions))
            for topic in described
        )

    def is_accepted_everywhere() -> bool:
        listed = {broker.node_id for broker in cluster.metadata().brokers}
        brokers = [node for node in cluster.living() if node.node_id in listed]
        return bool(brokers) and all(map(is_accepted_on, brokers))

    cluster.until(what, is_accepted_everywhere, timeout_s)


def wait_for_preferred_leaders(cluster: ClusterClient, topic: str) -> None:
    wait_for_partitions(
        cluster,
        f"the preferred leaders of {topic}",
        [topic],
        lambda each: each.leader_id == each.replica_nodes[0],
    )


def wait_for_leaders_to_serve(cluster: ClusterClient, topic: str) -> None:
    """Wait until the leader of each partition serves it, which can lag behind the metadata."""

    def serves(node: Node, described: Any) -> bool:
        response = cluster.ask(offsets_request([described], node.node_id), 7, [node])
        return not any(each.error_code for each in response.topics[0].partitions)

    def all_serve() -> bool:
        (described,) = cluster.metadata(topic).topics
        leaders = {each.leader_id for each in described.partitions}
        return min(leaders, default=-1) >= 0 and all(
            serves(cluster[leader], described) for leader in leaders
        )

    cluster.until(f"the leaders of {topic} to serve", all_serve)


def _log_tails(cluster: ClusterClient) -> str:
    return "\n".join(
        f"-- node {node.node_id} ({node.software.value})\n{node.output_tail(15)}"
        for node in cluster.nodes
    )
