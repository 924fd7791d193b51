"""Warns of open transactions that block a consumer, and fails a bounded read that they block."""

import logging
from collections.abc import Mapping
from typing import Final

from minikafka_client.consumer.partition_state import PartitionState
from minikafka_client.consumer.stalls import StallWatch
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.errors import Timeout
from minikafka_client.fetched import TopicPartition, describe

logger = logging.getLogger(__name__)

_WARN_AFTER_S: Final = 60.0
_ADVICE: Final = (
    "end the transaction (`minikafka transactions list` shows it), or read with read_uncommitted"
)


class WaitTimer[PartitionT]:
    """Measures for how long each partition has been waiting at the same offset.

    The duration of a `Stall` would not do, because it includes earlier waits for other reasons.
    """

    def __init__(self) -> None:
        self._since: dict[tuple[PartitionT, int], float] = {}

    def sample(self, offsets: Mapping[PartitionT, int], now: float) -> dict[PartitionT, float]:
        """Take the offset of each partition that waits now, and return when each wait began."""
        self._since = {wait: self._since.get(wait, now) for wait in offsets.items()}
        return {partition: began for (partition, _), began in self._since.items()}

    def restart(self, partition: PartitionT, offset: int) -> None:
        del self._since[partition, offset]


class TransactionWaits:
    """Watches the partitions in which a `Consumer` waits at an open transaction."""

    def __init__(
        self, subscriptions: SubscriptionState, stall_watch: StallWatch, limit_s: float
    ) -> None:
        self._subscriptions = subscriptions
        self._stall_watch = stall_watch
        self._limit_s = limit_s
        self._timer: WaitTimer[PartitionState] = WaitTimer()
        self._sampled_at = 0.0

    def sample(self, now: float) -> None:
        """Check the partitions. The error of a bounded read restarts the time limit."""
        states = self._subscriptions.assigned.values()
        waits = {state: state.fetch_offset for state in states if self._is_blocked(state)}
        lasting, overdue = [], []
        for state, began in self._timer.sample(waits, now).items():
            if began + self._limit_s <= now and _has_written_bound(state):
                overdue.append(state)
            if self._sampled_at < began + _WARN_AFTER_S <= now:
                lasting.append(state)
        self._sampled_at = now
        # The other partitions come first, so that a failed export is as complete as it can be. A
        # busy application would receive the error later, when the transaction may have ended.
        if overdue and self._subscriptions.is_starved and not any(map(self._is_advancing, states)):
            self._fail(overdue)
        elif lasting:
            logger.warning("%s; %s", _describe_wait(_offsets(lasting), _WARN_AFTER_S), _ADVICE)

    def _awaited_offset(self, state: PartitionState) -> int:
        # A read that waits for a full list leaves the fetched records in the buffer.
        return state.fetch_offset if self._subscriptions.filling_count else state.position

    def _is_blocked(self, state: PartitionState) -> bool:
        is_fetched = not (state.paused or state.held or state.error or state.fetch_failure)
        is_behind = 0 <= state.end_offset <= self._awaited_offset(state) < state.high_watermark
        return is_behind and is_fetched and state.needs_fetch

    def _is_advancing(self, state: PartitionState) -> bool:
        """Return whether the application can expect more records from a partition."""
        if state.paused or state.topic_partition in self._stall_watch.stalls:
            return False
        end = min(state.end_offset, state.bound.offset, state.late_offset)
        return self._awaited_offset(state) < end

    def _fail(self, overdue: list[PartitionState]) -> None:
        for state in overdue:
            self._timer.restart(state, state.fetch_offset)
        failure = describe_blocked_read(_offsets(overdue), self._limit_s)
        overdue[0].error = Timeout(f"{failure}; raise api_timeout_ms, {_ADVICE}")
        self._subscriptions.enqueue(overdue[0])


def _has_written_bound(state: PartitionState) -> bool:
    """Return whether the read would end by now if no transaction were open."""
    return state.bound.is_final and state.bound.offset <= state.high_watermark


def _offsets(states: list[PartitionState]) -> dict[TopicPartition, int]:
    return {state.topic_partition: state.fetch_offset for state in states}


def describe_blocked_read(offsets: Mapping[TopicPartition, int], limit_s: float) -> str:
    """Return why a read to the end fails after waiting for the transactions at `offsets`."""
    return f"the read cannot reach its end, because {_describe_wait(offsets, limit_s)}"


def _describe_wait(offsets: Mapping[TopicPartition, int], duration_s: float) -> str:
    first, *others = offsets
    return (
        f"an open transaction has blocked {describe([first])} at offset {offsets[first]} for "
        f"{duration_s:g} s" + (f", and also {describe(others)}" if others else "")
    )
