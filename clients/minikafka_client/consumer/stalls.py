"""Detects the partitions from which a consumer receives no records, and finds the reason."""

from collections.abc import Iterable
from functools import cache
from typing import Final, NamedTuple

from minikafka_client.cluster import Cluster
from minikafka_client.consumer.partition_state import PartitionState
from minikafka_client.fetched import TopicPartition

OPEN_TRANSACTION: Final = "a transaction is open, and the consumer must wait for it to end"
_LATE_S: Final = 1.0


class Stall(NamedTuple):
    """The description of a partition that delivers no records, from `Consumer.stalls`.

    Attributes:
        offset: The partition's position, or -1 if it is unknown.
        duration_ms: The minimum time for which the partition has been stalled.
        reason: A message that explains the stall.
        is_failure: True if requests are failing. False if the partition is only waiting, for
            example for a rebalance or an open transaction.
    """

    offset: int
    duration_ms: float
    reason: str
    is_failure: bool


class StallWatch:
    """Detects the assigned partitions on which a consumer is stuck, by checking them
    periodically.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.stalls: dict[TopicPartition, Stall] = {}
        """The partitions on which the consumer is currently stuck, with the reasons. The dict is
        replaced instead of mutated, so any thread may read it.
        """
        self._cluster = cluster
        self._since: dict[tuple[PartitionState, int, bool], float] = {}

    def sample(self, states: Iterable[PartitionState]) -> None:
        """Check the given partitions, and store those on which the consumer is stuck in `stalls`.

        A partition counts as stuck if it was also blocked, at the same position, in the previous
        call.
        """
        now, since, stalls = self._cluster.now(), {}, {}
        # An explanation examines all partitions of its topic.
        explain = cache(self._cluster.explain)
        for state in states:
            if (obstacle := _obstacle(state, now)) is None:
                continue
            reason, is_failure = obstacle
            key = (state, state.position, is_failure)
            since[key] = began = self._since.get(key, now)
            if began < now:
                reason = explain(reason, (state.topic_partition.topic,))
                stalls[state.topic_partition] = Stall(
                    key[1], 1000 * (now - began), reason, is_failure
                )
        self._since, self.stalls = since, stalls


def _obstacle(state: PartitionState, now: float) -> tuple[str, bool] | None:
    """Return the reason why a partition delivers no records, and whether the reason is a failure.

    Return None if nothing blocks the partition.
    """
    if state.held:
        return (
            "the on_assigned hook has not succeeded yet, or the partition is being revoked",
            False,
        )
    if state.is_preparing:
        return (
            "a deserializer is still fetching the schemas or other data that it needs for this "
            "partition's records",
            False,
        )
    if state.paused or state.awaits_space or state.records or state.batches:
        return None
    if state.fetch_offset < 0:
        return "the start offset cannot be looked up", True
    if state.bound.offset < 0:
        return "the offset at which the read ends cannot be looked up", True
    if not state.needs_fetch:
        return None
    if state.fetch_failure is not None:
        return f"the partition cannot be fetched: {state.fetch_failure}", True
    if state.has_readable_records or now > state.response_due + _LATE_S:
        return "the broker sends no records for this partition", False
    if state.end_offset < state.high_watermark:
        return OPEN_TRANSACTION, False
    return None
