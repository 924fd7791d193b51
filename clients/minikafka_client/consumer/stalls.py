"""Which assigned partitions do not advance although the application would read them, and why."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from minikafka_client.cluster import Cluster
from minikafka_client.consumer.partition_state import PartitionState
from minikafka_client.fetched import TopicPartition

_LATE_S: Final = 1.0


class Stall(NamedTuple):
    """A partition has stood at `offset` (-1 if unknown) for at least `duration_ms`."""

    offset: int
    duration_ms: float
    reason: str
    is_failure: bool
    """Whether requests fail. Otherwise it waits, as for a rebalance or an open transaction."""


class StallWatch:
    """Compares the partitions from one `sample` to the next."""

    def __init__(self, cluster: Cluster) -> None:
        self.stalls: dict[TopicPartition, Stall] = {}
        """Replaced and never changed, so that any thread may read it."""
        self._cluster = cluster
        self._since: dict[tuple[PartitionState, int, bool], float] = {}

    def sample(self, states: Iterable[PartitionState]) -> None:
        """A partition is stalled if it is hindered at the same offset in two samples in a row."""
        now, since, stalls = self._cluster.deadline(0), {}, {}
        for state in states:
            if (obstacle := _obstacle(state, now)) is None:
                continue
            reason, is_failure = obstacle
            key = (state, state.position, is_failure)
            since[key] = began = self._since.get(key, now)
            if began < now:
                reason = self._cluster.explain(reason, [state.place.topic])
                stalls[state.place] = Stall(key[1], 1000 * (now - began), reason, is_failure)
        self._since, self.stalls = since, stalls


def _obstacle(state: PartitionState, now: float) -> tuple[str, bool] | None:
    """What keeps records from the application, and whether that is a failure."""
    if state.held:
        return "on_assigned has not succeeded, or the partition is being revoked", False
    if state.is_preparing:
        return "a deserializer is preparing its records", False
    if state.paused or state.records or state.batches:
        return None
    if state.fetch_offset < 0:
        return "the offset to begin at cannot be looked up", True
    if state.fetch_failure is not None:
        return f"it cannot be fetched: {state.fetch_failure}", True
    if state.lag or now > state.answer_due + _LATE_S:
        return "its broker sends nothing", False
    if state.end_offset < state.high_watermark:
        return "a transaction is open", False
    return None
