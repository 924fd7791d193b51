"""Manages the console's session, which holds the connections to the cluster, the cached query
results and any running failure demonstration of the "What if" page.

A session exists only while the console is open in a browser. The history of rates and events is
kept after the session closes.
"""

import asyncio
import logging
from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import AsyncExitStack, contextmanager
from typing import Any, Final, Literal

from minikafka.console.options import ConsoleOptions
from minikafka.console.watching.brokers import BrokerCalls
from minikafka.console.watching.changes import changes_between
from minikafka.console.watching.history import LruCache, Rate, Timeline
from minikafka.console.watching.outage import Failure, failures_of, unreachable
from minikafka.console.watching.progress import StandaloneWatch
from minikafka.console.watching.query_cache import Query, QueryCache
from minikafka.console.watching.rebalances import GroupHistory
from minikafka.console.watching.topology import Topology, read_topology
from minikafka.operations import Gap, Survey
from minikafka.operations.schema_codecs import SchemaCodecs
from minikafka.runtime.clock import WallClock
from minikafka.runtime.tasks import Scope
from minikafka_client import Admin, ClientError, TopicPartition

logger = logging.getLogger("minikafka.console")

Purpose = Literal["topology", "offsets", "sizes", "doctor", "records", "access", "other"]
"""The purpose of an admin client, which selects one of the session's clients. A broker answers the
requests on a connection in order, so slow kinds of request use separate clients.
"""

_CALL_TIMEOUT_MS: Final = 15_000
_PARTITIONS_A_SECOND: Final = 1500
_GAPS_SHOWN: Final = 3
_SUBJECTS_KEPT: Final = 32
_WATCHES_KEPT: Final = 20_000
"""A sorted list polls every group in turn, so with more groups than this no watch would survive."""
_READS_AT_ONCE: Final = 2


class History:
    """The events and throughput rates that the console has recorded for the cluster and for the
    most recently viewed topics and groups.
    """

    def __init__(self) -> None:
        self.topology: Topology | None = None
        self.timeline = Timeline()
        self.records: Rate[TopicPartition] = Rate()
        self.bytes: Rate[tuple[int, TopicPartition]] = Rate()
        self.topics: LruCache[Hashable, Rate[TopicPartition]] = LruCache(_SUBJECTS_KEPT)
        self.groups: LruCache[str, GroupHistory] = LruCache(_SUBJECTS_KEPT)
        self._watches: LruCache[str, StandaloneWatch] = LruCache(_WATCHES_KEPT)

    def standalone(self, group_id: str) -> StandaloneWatch:
        return self._watches.get(group_id, StandaloneWatch)


class Session:
    """The clients and tasks that the console uses from the first request until it becomes idle.

    Callbacks pushed on `cleanup` run before the clients are closed.
    """

    def __init__(self, options: ConsoleOptions, history: History) -> None:
        self.options = options
        self.history = history
        self.now_ms = WallClock().now_ms
        self.scope = Scope("console", _report)
        self.cache = QueryCache(self.scope)
        self.calls = BrokerCalls(self.scope)
        self.reads = asyncio.Semaphore(_READS_AT_ONCE)
        """Limits how many HTTP requests can hold fetched records in memory at the same time."""
        self.cleanup = AsyncExitStack()
        self.registry = options.new_registry()
        self.codecs = None if self.registry is None else SchemaCodecs(self.registry)
        self._admins: dict[Purpose, tuple[Admin, asyncio.Lock]] = {}
        self._poll_lock = asyncio.Lock()
        self._last: Topology | None = None
        self.outage: list[Failure] = []
        """What did not work in the cluster at the last poll."""
        self.is_blind = False
        """Whether the last poll failed, so that the recorded state of the cluster is outdated."""
        self.topology_query = Query("topology", self.poll, _topology_ttl_s)

    def connection(self, client_id: str = "minikafka-console") -> dict[str, Any]:
        """Return the keyword arguments for creating an SDK client."""
        given = {"client_id": client_id, "connect_timeout_ms": 4000, **self.options.client}
        given.pop("api_timeout_ms", None)  # A producer does not accept this option.
        return given | {"allow_auto_create_topics": False}

    async def admin(self, purpose: Purpose = "other") -> Admin:
        """Return the connected admin client that the session uses for the given purpose.

        Raises ClientError if the client cannot connect to the cluster.
        """
        if purpose not in self._admins:
            timeout_ms = self.options.client.get("api_timeout_ms", _CALL_TIMEOUT_MS)
            made = Admin(self.options.bootstrap, api_timeout_ms=timeout_ms, **self.connection())
            self._admins[purpose] = made, asyncio.Lock()
        admin, starting = self._admins[purpose]
        async with starting:
            await admin.start()
        return admin

    async def survey(self, purpose: Purpose = "other") -> Survey:
        """Return a new `Survey`, an admin client wrapper that records failed requests so that the
        functions in `minikafka.operations` can return partial results. It does not wait for brokers
        that are known to be unresponsive.

        Raises ClientError if the console cannot connect to the cluster.
        """
        survey = Survey(await self.admin(purpose))
        if (topology := self.cache.peek(self.topology_query)) is not None:
            survey.silent_brokers.update(topology.unresponsive & self.calls.silent.keys())
        return survey

    async def topology(self) -> Topology:
        """Return the cached snapshot of the cluster's brokers, quorum and partitions, refreshing it
        if it has expired. Raises ClientError on failure.
        """
        return await self.cache.get(self.topology_query)

    async def poll(self) -> Topology:
        """Fetch and return the current state of the cluster's brokers, quorum and partitions, and
        add any changes to the console's event timeline.

        Raises ClientError if no broker responds.
        """
        async with self._poll_lock:
            # If this poll fails, the next one starts from the bootstrap servers.
            last, self._last = self._last, None
            try:
                admin, prober = await self.admin("topology"), await self.admin("offsets")
                new = self._last = await read_topology(admin, prober, self.calls, last)
            except ClientError as error:
                self.outage, self.is_blind = unreachable(error), True
                raise
            self.outage, self.is_blind = failures_of(new), False
            old, self.history.topology = self.history.topology, new
            found = () if old is None else changes_between(old, new)
            self.history.timeline.poll(self.now_ms(), found, _topology_ttl_s(new))
            return new

    async def close(self) -> None:
        try:
            await self.cleanup.aclose()
        finally:
            await self.scope.close()
            for admin, _ in self._admins.values():
                await admin.close()
            if self.registry is not None:
                await self.registry.close()


class SessionManager:
    """Creates the console's session (its Kafka clients and query cache) on the first HTTP request,
    and closes the session after `idle_s` seconds without requests.
    """

    def __init__(self, options: ConsoleOptions) -> None:
        self._options = options
        self._history = History()
        self._endings = Scope("visits", _report)
        self._ending: asyncio.Task[None] | None = None
        self._session: Session | None = None
        self._request_count = 0
        self._timer: asyncio.TimerHandle | None = None

    @contextmanager
    def join(self) -> Iterator[Session]:
        """Yield the console's session, creating it if necessary, and keep it open for the duration
        of one HTTP request.
        """
        if self._timer is not None:
            self._timer.cancel()
        self._session = self._session or Session(self._options, self._history)
        self._request_count += 1
        try:
            yield self._session
        finally:
            self._request_count -= 1
            if not self._request_count:
                self._timer = asyncio.get_running_loop().call_later(self._options.idle_s, self._end)

    async def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._end()
        if self._ending is not None:
            await asyncio.wait([self._ending])
        await self._endings.close()

    def _end(self) -> None:
        session, self._session = self._session, None
        if session is not None:
            self._ending = self._endings.spawn(session.close(), "end")


def describe_gaps(gaps: Iterable[Gap]) -> list[str]:
    """Return sentences that tell the user which data could not be fetched, and why."""
    return first_sentences([f"{str(gap).rstrip('.')}." for gap in gaps], _GAPS_SHOWN)


def first_sentences(texts: list[str], count: int) -> list[str]:
    """Return the first `count` texts, and a sentence that says how many were left out."""
    more = len(texts) - count
    return texts[:count] + ([f"And {more:,} more."] if more > 0 else [])


def known_total(count: int, missing: Sequence[str]) -> int | None:
    """Return `count` as the total to show for a list, or None if the total is unknown. It is
    unknown if no items were found and `missing` reports that some requests failed.
    """
    return None if missing and not count else count


def _topology_ttl_s(topology: Topology) -> float:
    return max(0.3, len(topology.partitions) / _PARTITIONS_A_SECOND)


def _report(name: str, error: BaseException) -> None:
    logger.error("Task %s failed", name, exc_info=error)
