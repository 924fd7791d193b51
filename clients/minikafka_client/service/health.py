"""What a service tells a probe. Any thread may ask, also while the event loop is blocked.

So nothing here waits for the loop, and containers are copied in one step before they are walked.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple, TypeAlias

from minikafka.runtime.clock import real_time_s
from minikafka_client.consumer import Stall
from minikafka_client.fetched import TopicPartition
from minikafka_client.service.work import Work

State: TypeAlias = Literal["new", "starting", "running", "draining", "stopped", "failed"]

_PULSE_S: Final = 1.0
_FAILING_FOR_S: Final = 3.0
"""A leader that moves makes fetches fail for less than this."""


class Health(NamedTuple):
    """A snapshot for a readiness or liveness probe; `_asdict()` can be dumped as JSON."""

    healthy: bool
    """Running, in contact with the group's coordinator, and no partition stands still."""
    state: State
    problem: str | None
    assignment: list[TopicPartition]
    lag: int
    in_progress: int
    """Records whose handler runs or waits for a retry."""


class Watchdog:
    """Decides whether something has stood still for too long."""

    def __init__(self, stuck_after_s: float) -> None:
        self._stuck_after_s = stuck_after_s
        self._pulse: tuple[asyncio.AbstractEventLoop, float, float] | None = None
        """The loop, its time and the real time when it was last seen to run."""

    async def run(self) -> None:
        """Note regularly that the loop runs, until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            self._pulse = (loop, loop.time(), real_time_s())
            await asyncio.sleep(_PULSE_S)

    def problem(self, jobs: Sequence[Work], stalls: Mapping[TopicPartition, Stall]) -> str | None:
        """The first of: a record among `jobs`, a partition, the event loop."""
        if self._pulse is None:
            return None
        loop, pulse, real_pulse = self._pulse
        if asyncio._get_running_loop() is loop:
            now, blocked_s = loop.time(), 0.0
        else:  # uvloop's clock stands still with the loop
            since_s = real_time_s() - real_pulse
            now, blocked_s = pulse + since_s, since_s - 2 * _PULSE_S
        oldest = min(jobs, key=lambda job: job.started, default=None)
        if oldest is not None and (age_s := now - oldest.started) >= self._stuck_after_s:
            return _stuck(*oldest.record[:3], age_s, oldest.obstacle)
        for place, stall in stalls.items():
            age_s = stall.duration_ms / 1000
            if age_s >= self._stuck_after_s or (stall.is_failure and age_s >= _FAILING_FOR_S):
                return _stuck(*place, stall.offset, age_s, stall.reason)
        if blocked_s >= self._stuck_after_s:
            return f"the event loop has not run for {blocked_s:.0f} s"
        return None


def _stuck(topic: str, partition: int, offset: int, age_s: float, reason: str | None) -> str:
    where = f" at offset {offset}" if offset >= 0 else ""
    text = f"{topic}-{partition} is stuck{where} for {age_s:.0f} s"
    return text if reason is None else f"{text}: {reason}"
