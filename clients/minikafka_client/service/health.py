"""Determines a service's health for readiness and liveness probes.

Any thread may query the health, even while the event loop is blocked. Nothing in this module waits
for the loop, and containers are copied atomically before they are iterated.
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple

from minikafka.runtime.clock import real_time_s
from minikafka_client.consumer import Stall
from minikafka_client.fetched import TopicPartition
from minikafka_client.service.work import Work

type State = Literal["new", "starting", "running", "draining", "stopped", "failed"]

_TICK_S: Final = 1.0
_FAILING_FOR_S: Final = 3.0
"""How long fetches must keep failing before the service is reported as unhealthy. Brief failures
are normal during a leader change.
"""


class Health(NamedTuple):
    """A snapshot of a service's condition. `_asdict()` returns a dict that can be dumped as JSON.

    Attributes:
        healthy: Whether the service is running, can reach its group's coordinator, can use its
            dead-letter topic, and has no stuck record, partition or event loop.
        state: `new`, `starting`, `running`, `draining`, `stopped` or `failed`.
        problem: A description of what is wrong, or None. If `handler_timeout_ms` is set, a slow
            record that blocks its partition is reported here, but the service still counts as
            healthy.
        assignment: The partitions that are assigned to the service.
        lag: The sum of the service's `lag()` over all partitions.
        in_progress: The number of records that are being handled or are waiting for a retry.
    """

    healthy: bool
    state: State
    problem: str | None
    assignment: list[TopicPartition]
    lag: int
    in_progress: int


class Watchdog:
    """Detects a record, a partition or an event loop that has made no progress for too long."""

    def __init__(self, stuck_after_s: float) -> None:
        self._stuck_after_s = stuck_after_s
        self._last_tick: tuple[asyncio.AbstractEventLoop, float, float] | None = None
        """The event loop, with the loop time and the real time at which it last ran."""

    async def run(self) -> None:
        """Record once per second that the event loop is running, until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            self._last_tick = (loop, loop.time(), real_time_s())
            await asyncio.sleep(_TICK_S)

    def problem(self, jobs: Sequence[Work], stalls: Mapping[TopicPartition, Stall]) -> str | None:
        """Return a message about a record, a partition or the event loop that is stuck.

        Return None if nothing is stuck.
        """
        if self._last_tick is None:
            return None
        loop, tick, real_tick = self._last_tick
        if asyncio._get_running_loop() is loop:
            now, blocked_s = loop.time(), 0.0
        # uvloop's clock stops while the loop is blocked, so another thread must use real time.
        else:
            since_s = real_time_s() - real_tick
            now, blocked_s = tick + since_s, since_s - 2 * _TICK_S
        overdue = (job for job in jobs if job.allowed_until < now)
        oldest = min(overdue, key=lambda job: job.started, default=None)
        if oldest is not None and (age_s := now - oldest.started) >= self._stuck_after_s:
            return _stuck(*oldest.record[:3], age_s, oldest.obstacle)
        for topic_partition, stall in stalls.items():
            age_s = stall.duration_ms / 1000
            if age_s >= self._stuck_after_s or (stall.is_failure and age_s >= _FAILING_FOR_S):
                return _stuck(*topic_partition, stall.offset, age_s, stall.reason)
        if blocked_s >= self._stuck_after_s:
            return f"the event loop has not run for {blocked_s:.0f} s"
        return None


def _stuck(topic: str, partition: int, offset: int, age_s: float, reason: str | None) -> str:
    where = f" at offset {offset}" if offset >= 0 else ""
    text = f"{topic}-{partition} is stuck{where} for {age_s:.0f} s"
    return text if reason is None else f"{text}: {reason}"
