"""What exists only while a page is open: connections, answers, a scene. History outlasts it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Hashable, Iterable, Iterator
from contextlib import AsyncExitStack, contextmanager
from typing import Any, Final, Literal

from minikafka.console.options import ConsoleOptions
from minikafka.console.watching.brokers import BrokerCalls
from minikafka.console.watching.changes import changes_between
from minikafka.console.watching.history import Rate, Recent, Timeline
from minikafka.console.watching.readings import Question, Readings
from minikafka.console.watching.rebalances import GroupHistory
from minikafka.console.watching.topology import Topology, read_topology
from minikafka.operations import Gap, Survey
from minikafka.runtime.clock import WallClock
from minikafka.runtime.tasks import Scope
from minikafka_client import Admin, TopicPartition
from minikafka_client.schema_registry import SchemaRegistry

logger = logging.getLogger("minikafka.console")

Purpose = Literal["topology", "offsets", "sizes", "doctor", "records", "access", "other"]
"""A broker answers each connection in order, so what may take long has its own."""

_CALL_TIMEOUT_MS: Final = 15_000
_PARTITIONS_A_SECOND: Final = 1500
_GAPS_TOLD: Final = 3
_SUBJECTS_KEPT: Final = 32
_READS_AT_ONCE: Final = 2


class History:
    """Of the cluster, and of the topics and groups that were looked at last."""

    def __init__(self) -> None:
        self.topology: Topology | None = None
        self.timeline = Timeline()
        self.records: Rate[TopicPartition] = Rate()
        self.bytes: Rate[tuple[int, TopicPartition]] = Rate()
        self.topics: Recent[Hashable, Rate[TopicPartition]] = Recent(_SUBJECTS_KEPT)
        self.groups: Recent[str, GroupHistory] = Recent(_SUBJECTS_KEPT)


class Visit:
    """Owns the clients and tasks from the first request until no page has asked for a while.

    What is pushed on `until_the_end` is done before the clients close.
    """

    def __init__(self, options: ConsoleOptions, history: History) -> None:
        self.options = options
        self.history = history
        self.now_ms = WallClock().now_ms
        self.scope = Scope("console", _report)
        self.readings = Readings(self.scope)
        self.calls = BrokerCalls(self.scope)
        self.reads = asyncio.Semaphore(_READS_AT_ONCE)
        """Held while records are in memory."""
        self.until_the_end = AsyncExitStack()
        url = options.schema_registry
        self.registry = None if url is None else SchemaRegistry(url, timeout_ms=3000, max_lag_ms=0)
        self._admins: dict[Purpose, tuple[Admin, asyncio.Lock]] = {}
        self._looking = asyncio.Lock()
        self._last: Topology | None = None
        self.topology_question = Question("topology", self.look, _topology_good_for_s)

    def connection(self, client_id: str = "minikafka-console") -> dict[str, Any]:
        """The options for a client of the SDK."""
        given = {"client_id": client_id, "connect_timeout_ms": 4000, **self.options.client}
        given.pop("api_timeout_ms", None)  # a producer has none
        return given | {"allow_auto_create_topics": False}

    async def admin(self, purpose: Purpose = "other") -> Admin:
        """A client that is connected. Raises ClientError."""
        if purpose not in self._admins:
            timeout_ms = self.options.client.get("api_timeout_ms", _CALL_TIMEOUT_MS)
            made = Admin(self.options.bootstrap, api_timeout_ms=timeout_ms, **self.connection())
            self._admins[purpose] = made, asyncio.Lock()
        admin, starting = self._admins[purpose]
        async with starting:
            await admin.start()
        return admin

    async def survey(self, purpose: Purpose = "other") -> Survey:
        """For one look with `minikafka.operations`. Raises ClientError."""
        return Survey(await self.admin(purpose))

    async def topology(self) -> Topology:
        """A recent one. Raises ClientError."""
        return await self.readings.get(self.topology_question)

    async def look(self) -> Topology:
        """The topology now; what has changed goes into the timeline. Raises ClientError."""
        async with self._looking:
            last, self._last = self._last, None  # after a failure, begin at the bootstrap servers
            new = self._last = await read_topology(await self.admin("topology"), self.calls, last)
            old, self.history.topology = self.history.topology, new
            found = () if old is None else changes_between(old, new)
            self.history.timeline.look(self.now_ms(), found, _topology_good_for_s(new))
            return new

    async def close(self) -> None:
        """Afterwards the brokers are asked nothing."""
        try:
            await self.until_the_end.aclose()
        finally:
            await self.scope.close()
            for admin, _ in self._admins.values():
                await admin.close()
            if self.registry is not None:
                await self.registry.close()


class Visits:
    """Begins a visit with a request, and ends it when there has been none for `idle_s`."""

    def __init__(self, options: ConsoleOptions) -> None:
        self._options = options
        self._history = History()
        self._endings = Scope("visits", _report)
        self._ending: asyncio.Task[None] | None = None
        self._visit: Visit | None = None
        self._request_count = 0
        self._timer: asyncio.TimerHandle | None = None

    @contextmanager
    def join(self) -> Iterator[Visit]:
        """The visit, for as long as a request takes."""
        if self._timer is not None:
            self._timer.cancel()
        self._visit = self._visit or Visit(self._options, self._history)
        self._request_count += 1
        try:
            yield self._visit
        finally:
            self._request_count -= 1
            if not self._request_count:
                self._timer = asyncio.get_running_loop().call_later(self._options.idle_s, self._end)

    async def close(self) -> None:
        """End the visit now."""
        if self._timer is not None:
            self._timer.cancel()
        self._end()
        if self._ending is not None:
            await asyncio.wait([self._ending])
        await self._endings.close()

    def _end(self) -> None:
        visit, self._visit = self._visit, None
        if visit is not None:
            self._ending = self._endings.spawn(visit.close(), "end")


def sentences(gaps: Iterable[Gap]) -> list[str]:
    """What a page says of the parts that are missing."""
    told = [f"{str(gap).rstrip('.')}." for gap in gaps]
    more = len(told) - _GAPS_TOLD
    return told[:_GAPS_TOLD] + ([f"And {more:,} more."] if more > 0 else [])


def _topology_good_for_s(topology: Topology) -> float:
    return max(0.3, len(topology.partitions) / _PARTITIONS_A_SECOND)


def _report(name: str, error: BaseException) -> None:
    logger.error("%s has failed", name, exc_info=error)
