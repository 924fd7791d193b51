"""Simulated clients that keep sending requests during a fault and record each success."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Iterable
from contextlib import suppress
from itertools import count, pairwise, takewhile
from typing import Any, Final

from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster
from minikafka_client import Admin, Delivery, Producer, ResourceType, Timeout

SHORT_TIMEOUT: Final[dict[str, Any]] = {"request_timeout_ms": 2_000}
"""Client options with a short request timeout.

With the default of 30 s, a client's wait for an unresponsive broker would hide how fast the cluster
recovers.
"""


class Probe(ABC):
    """The base class of simulated clients that keep sending requests in order to measure an outage.

    Each client runs on a separate simulated machine and starts as soon as it is created.
    """

    def __init__(self, cluster: SimulatedCluster, host: str) -> None:
        self.host = host
        self._cluster = cluster
        self._successes_s: list[float] = []
        cluster.loop.machine(host).start(self._run)

    def stop(self) -> float:
        """Stop the client, and return the longest time that it went without a success, in seconds.

        The time before the client's first successful request is not counted.
        """
        self._cluster.loop.machines[self.host].crash(power=False)
        moments = [*self._successes_s, self._cluster.loop.now]
        return max(later - earlier for earlier, later in pairwise(moments))

    @abstractmethod
    async def _run(self) -> None:
        """Send requests until stopped, and record the time of each success."""


class Writer(Probe):
    """A producer that sends `per_s` distinct records a second. `options` configure the producer."""

    def __init__(self, cluster: SimulatedCluster, host: str, per_s: int, **options: Any) -> None:
        self.acknowledged: list[bytes] = []
        self._interval_s = 1 / per_s
        self._options = options
        super().__init__(cluster, host)

    def lost(self, stored: Iterable[bytes | None]) -> int:
        """Return the number of acknowledged records that are missing from `stored`."""
        return len(set(self.acknowledged).difference(stored))

    async def _run(self) -> None:
        pending: dict[bytes, Delivery] = {}
        async with Producer(self._cluster.bootstrap, **self._options) as producer:
            for number in count():
                value = f"{self.host}-{number}".encode()
                pending[value] = producer.send(TOPIC, value)
                await asyncio.sleep(self._interval_s)
                for done in list(takewhile(lambda each: pending[each].done, pending)):
                    if pending.pop(done).failure is None:
                        self.acknowledged.append(done)
                        self._successes_s.append(self._cluster.loop.now)


class Operator(Probe):
    """An admin client that changes a topic setting five times a second."""

    async def _run(self) -> None:
        async with Admin(self._cluster.bootstrap, **SHORT_TIMEOUT) as admin:
            for retention_ms in count(10**9):
                change = {"retention.ms": str(retention_ms)}
                # Timeouts are expected during the outage that is being measured.
                with suppress(Timeout):
                    await admin.alter_configs(ResourceType.TOPIC, TOPIC, change, timeout_ms=1_000)
                    self._successes_s.append(self._cluster.loop.now)
                await asyncio.sleep(0.2)
