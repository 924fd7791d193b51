"""Limits the memory of paused partitions, and adapts the other partitions' fetches to them."""

from collections.abc import Iterable
from typing import Final

from minikafka_client.consumer.partition_state import PartitionState
from minikafka_client.consumer.settings import FetchSettings

_SHORTEST_WAIT_MS: Final = 10


class PausedPartitions:
    """Keeps the buffers of paused partitions as far as they fit into `max_buffered_bytes`.

    They are counted apart from the other buffers, which they could otherwise crowd out for ever.
    """

    def __init__(self, settings: FetchSettings) -> None:
        self._settings = settings
        self.max_wait_ms = settings.max_wait_ms
        """How long a fetch may wait on the broker. A partition that was paused a moment ago is
        likely to be resumed soon, and cannot be fetched until the broker has responded.
        """
        self.partition_max_bytes = settings.partition_max_bytes
        """How much to fetch for one partition, so that it can be kept if that is paused too."""

    def review(self, states: Iterable[PartitionState], now: float) -> None:
        """Discard the buffers that exceed the limit, and update the limits for fetches."""
        settings = self._settings
        paused: list[tuple[float, PartitionState]] = []
        for state in states:
            if not state.paused:
                continue
            if state.paused_at is None:
                state.paused_at = now
            paused.append((now - state.paused_at, state))
        paused.sort(key=lambda each: each[0])
        space_bytes, holder_count = settings.max_buffered_bytes, 0
        for _, state in paused:
            size_bytes = state.buffered_bytes
            if state.records and state.current is not None:
                size_bytes += state.current.size_bytes
            else:
                state.current = None
            if size_bytes and space_bytes <= 0 and not state.is_preparing:
                state.refetch_from(state.position)
                state.current = None
            state.release_responses()
            space_bytes -= size_bytes
            holder_count += size_bytes > 0
        fair_bytes = max(1, settings.max_buffered_bytes // (holder_count + 1))
        self.partition_max_bytes = min(settings.partition_max_bytes, fair_bytes)
        self.max_wait_ms = settings.max_wait_ms
        if paused:
            self.max_wait_ms = max(_SHORTEST_WAIT_MS, int(1000 * paused[0][0]))
