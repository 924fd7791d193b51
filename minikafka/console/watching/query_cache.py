"""A cache of cluster queries that all open pages share.

Queries run only when a request needs them.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from minikafka.console.arguments import RequestError
from minikafka.console.watching.history import LruCache
from minikafka.runtime.tasks import Scope
from minikafka_client import ClientError

_KEPT: Final = 64
_FOLLOWED: Final = 8
_ERROR_KEPT_S: Final = 0.5
_BRIEF_WAIT_S: Final = 0.15
_WAIT_S: Final = 0.5
"""How long an HTTP request waits for a query to be refreshed if the cache still holds an older
result of that query.
"""
_OUTDATED_S: Final = 3.0
"""How long after its expiry a result that nobody has requested may still stand in for a new one. An
older result could show a cluster as healthy long after it has failed.
"""


class Query[T](NamedTuple):
    """A cacheable query of the cluster.

    `ttl_s` is a function that returns how long a result stays valid. Results that are expensive for
    the brokers to compute stay valid longer. If `outlives_changes` is true, the result stays cached
    when the user changes the cluster through the console.
    """

    key: Hashable
    ask: Callable[[], Awaitable[T]]
    ttl_s: Callable[[T], float]
    outlives_changes: bool = False


@dataclass
class _CacheEntry:
    outlives_changes: bool
    value: Any = None
    error: ClientError | RequestError | None = None
    expires_at_s: float = 0
    is_outdated: bool = True
    task: asyncio.Task[None] | None = None


class QueryCache:
    """Caches the latest result of each recent query and refreshes expired results in the
    background.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._now_s = asyncio.get_running_loop().time
        self._entries: LruCache[Hashable, _CacheEntry] = LruCache(_KEPT)
        self._followed: dict[Hashable, Query[Any]] = {}

    async def get[T](self, query: Query[T]) -> T:
        """Return the cached result of a cluster query, refreshing the result first if it has
        expired.

        If the refresh is slow and the expired result is still fairly recent, return the expired
        result instead of waiting. If the query failed, raise its ClientError or RequestError.
        """
        entry = self._renewed(query)
        assert entry.task is not None, "_renewed() must have started the query"
        if not entry.task.done():
            await asyncio.wait([entry.task], timeout=None if entry.is_outdated else _WAIT_S)
        if entry.task.done():
            entry.task.result()
        if entry.error is not None:
            raise entry.error.with_traceback(None)
        value: T = entry.value
        return value

    def peek[T](self, query: Query[T]) -> T | None:
        """Return the cached result of a cluster query without waiting, or None if there is none.
        Start a background refresh if the result is missing or has expired.
        """
        value: T | None = self._renewed(query).value
        return value

    async def get_briefly[T](self, query: Query[T]) -> T | None:
        """Wait briefly for a fresh result of a query. Return the query's latest result, or None if
        it has no result yet.
        """
        entry = self._renewed(query)
        assert entry.task is not None, "_renewed() must have started the query"
        await asyncio.wait([entry.task], timeout=_BRIEF_WAIT_S)
        value: T | None = entry.value
        return value

    def follow[T](self, query: Query[T]) -> Query[T]:
        """Add a query to those that `refresh_followed` keeps up to date, and return the query. Only
        the eight most recently added queries are kept.
        """
        self._followed.pop(query.key, None)
        self._followed[query.key] = query
        if len(self._followed) > _FOLLOWED:
            del self._followed[next(iter(self._followed))]
        return query

    def refresh_followed(self) -> None:
        """Start a background refresh of each query that was registered with `follow` and whose
        cached result has expired.
        """
        for query in self._followed.values():
            self._renewed(query)

    def forget(self) -> None:
        """Drop the cached query results after the user has changed the cluster through the console.
        Results of queries marked `outlives_changes` are kept.
        """
        self._entries.keep(lambda entry: entry.outlives_changes)

    def _renewed[T](self, query: Query[T]) -> _CacheEntry:
        entry = self._entries.get(query.key, lambda: _CacheEntry(query.outlives_changes))
        is_idle = entry.task is None or entry.task.done()
        if is_idle and self._now_s() >= entry.expires_at_s:
            entry.is_outdated = (
                entry.task is None or self._now_s() > entry.expires_at_s + _OUTDATED_S
            )
            entry.task = self._scope.spawn(self._ask(query, entry), "reading")
        return entry

    async def _ask[T](self, query: Query[T], entry: _CacheEntry) -> None:
        try:
            entry.value, entry.error = await query.ask(), None
        except (ClientError, RequestError) as error:
            entry.error, entry.expires_at_s = error, self._now_s() + _ERROR_KEPT_S
        else:
            entry.expires_at_s = self._now_s() + query.ttl_s(entry.value)
