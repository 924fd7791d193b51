"""The base class of cluster scenarios, and helpers that create and delete their topics."""

from collections.abc import Sequence
from itertools import count

from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.wire import AnswerError

from bench.floor import Floor
from bench.scenario import BaseScenario
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState

_numbers = count(1)


class ClusterScenario(BaseScenario[RunningCluster]):
    """A benchmark scenario that runs on a cluster of `node_count` nodes.

    If `fresh` is true, each round receives new nodes that are formatted but not started. If `alone`
    is true, no other scenario shares the nodes, because `settings` would change its result.
    """

    node_count: int = 3
    alone: bool = False


class Roles:
    """Creates a topic with one partition and three replicas, and records which node is the
    partition's `leader`, which is a plain `follower`, and which is the active `controller`.

    The active controller holds a replica of the partition, but is not the partition's leader.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        self.controller = cluster.controller()
        self.leader, self.follower = cluster.others(self.controller)
        # Each round gets a new topic, so that the log does not grow from round to round.
        self.topic = f"round-{next(_numbers)}"
        ids = [self.leader.node_id, self.follower.node_id, self.controller.node_id]
        cluster.create_topic(self.topic, assignment=[ids])
        # The leader may learn of its leadership later than the other brokers do.
        cluster.until("the new topic's leader to be ready", self._leads)

    def _leads(self) -> bool:
        with self.leader.peer() as peer:
            try:
                peer.end_offset(self.topic)
            except AnswerError:
                return False
        return True


def delete_topics(cluster: RunningCluster, *topics: str) -> None:
    """Delete the topics and wait until their files have been removed."""
    states = [DeleteTopicState(name=topic) for topic in topics]
    request = DeleteTopicsRequest(topics=states, timeout_ms=10_000)

    def deleted() -> bool:
        responses = cluster.ask(request, 6).responses
        return all(
            each.error_code in (ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            for each in responses
        )

    def removed() -> bool:
        prefixes = tuple(f"{topic}-" for topic in topics)
        names = (path.name for node in cluster.nodes for path in node.log_dir.iterdir())
        return not any(name.startswith(prefixes) for name in names)

    cluster.until("topics to be deleted", deleted)
    cluster.until("the files of the deleted topics to be removed", removed)


def pids_of(nodes: Sequence[Node | Floor]) -> list[int]:
    return [node.pid for node in nodes]
