"""Tracks the preferred read replica of each partition (KIP-392).

A leader that knows an in-sync replica in the consumer's rack responds with that replica's id
instead of records. The consumer fetches from the replica until a fetch fails or the preference
expires, and then returns to the leader.
"""

from collections.abc import Callable
from typing import Final

from minikafka_client.fetched import TopicPartition

NO_NODE: Final = -1


class NearestReplicas:
    """A cache of the preferred read replica that each partition's leader has named (KIP-392).

    An entry expires after `max_age_s` seconds.
    """

    __slots__ = ("_advice", "_max_age_s", "_now_s")

    def __init__(self, max_age_s: float, now_s: Callable[[], float]) -> None:
        self._max_age_s = max_age_s
        self._now_s = now_s
        self._advice: dict[TopicPartition, tuple[int, float]] = {}

    def of(self, topic_partition: TopicPartition) -> int:
        """Return the node id of a partition's preferred read replica, or NO_NODE if there is
        none.
        """
        node_id, until_s = self._advice.get(topic_partition, (NO_NODE, 0.0))
        if node_id != NO_NODE and until_s <= self._now_s():
            del self._advice[topic_partition]
            return NO_NODE
        return node_id

    def advise(self, topic_partition: TopicPartition, node_id: int) -> None:
        """Store the preferred read replica that a partition's leader has named in a Fetch
        response.
        """
        self._advice[topic_partition] = (node_id, self._now_s() + self._max_age_s)

    def forget(self, topic_partition: TopicPartition) -> None:
        """Forget a partition's preferred read replica, so that it is fetched from its leader."""
        self._advice.pop(topic_partition, None)
