"""Implicit fetch sessions, for consumers that name all their partitions in every Fetch.

librdkafka, aiokafka and sarama do not use fetch sessions (KIP-227). The broker therefore keeps the
partitions of such a connection's last request, and watches them as a fetch session would. It
reads only the dirty partitions, which are those whose response may have changed. For the others, it
repeats the previous response.

A session is only a cache. It does not affect which records a client may read, and the broker can
drop it between any two requests.

For a waiting Fetch of 25 topics with 12 partitions, replayed in process, a session saves 82 % of
the time if the order rotates (v16, `read_committed`), and 71 % if it is shuffled (v11).

See docs/design/requests.md#implicit-sessions.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from functools import partial
from itertools import filterfalse
from typing import TYPE_CHECKING, Any, Final, Protocol

from minikafka.protocol.apis import VERSION_OF_TOPIC_IDS
from minikafka.server.replication.fetch.fetched_partitions import (
    FetchedPartitions,
    PartitionFetch,
    key_of,
)

if TYPE_CHECKING:
    from minikafka.protocol.packed_fetch import PackedFetchCodec, PackedTopics
    from minikafka.server.replication.delayed_operation import DelayedOperation
    from minikafka.server.replication.fetch.reading import FetchParams
    from minikafka.server.replication.topic_traffic import TopicTraffic

MAX_TOTAL_WEIGHT: Final = 80_000
"""The limit on the total weight of a broker's implicit sessions. A partition weighs 1 and a topic
weighs 2. At this limit, the sessions take 50 to 62 MB (`tracemalloc`).
"""
IDLE_EVICTION_MS: Final = 10_000
"""The time after which an unused session can be evicted for a new one."""


class RepeatedPartitionError(Exception):
    """Raised if a request names a partition twice, which an implicit session cannot represent."""


class SessionTopic:
    """The partitions of one topic in the last Fetch request of an implicit session.

    `entries` holds the partitions as they were encoded in the request, and `fetches` holds them
    decoded, both in request order. `response` caches the topic's encoded response until one of the
    partitions changes.
    """

    __slots__ = ("around", "by_entry", "entries", "fetches", "response", "split", "traffic")

    around: tuple[bytes, bytes]
    split: Callable[[bytes], tuple[bytes, ...]]

    def __init__(self) -> None:
        self.entries = b""
        self.by_entry: dict[bytes, PartitionFetch] = {}
        self.fetches: list[PartitionFetch] = []
        self.response: bytes | None = None
        self.traffic: TopicTraffic | None = None


class ImplicitSession(FetchedPartitions):
    """A fetch session that the broker keeps for a consumer that does not use fetch sessions. It
    holds the partitions of the last Fetch request on the consumer's connection.

    `topics` maps each topic's name or id, as bytes, to its partitions, in request order.
    """

    __slots__ = ("_by_id", "last_used_ms", "request", "terms", "topics", "weight")

    request: PackedTopics

    def __init__(self, params: FetchParams) -> None:
        super().__init__()
        self.is_watching = True
        self.terms = terms_of(params)
        self.topics: dict[bytes, SessionTopic] = {}
        self.last_used_ms = self.weight = 0
        self._by_id = params.api_version >= VERSION_OF_TOPIC_IDS

    def take_request(self, request: PackedTopics) -> None:
        """Replace this session's partitions with the partitions of a new Fetch request.

        A partition is marked dirty, so that it is read again, if its entry differs from the one in
        the previous request. If this method raises `RepeatedPartitionError`, the caller must close
        the session.
        """
        self.request = request
        before = self.topics
        topics: dict[bytes, SessionTopic] = {}
        for name, entries in request.entries_by_topic().items():
            topic = topics[name] = before.pop(name) if name in before else SessionTopic()
            if entries != topic.entries:
                self._take_topic(request.codec, name, topic, entries)
        self.topics = topics
        for topic in before.values():
            for fetch in topic.fetches:
                self.forget(fetch.key)
        for fetch in self.dirty.values():
            if fetch.partition is None or fetch.partition.retired:
                # Unlike a real session, a request on its own knows nothing of a deleted topic.
                fetch.partition = None
                fetch.topic = "" if self._by_id else fetch.topic

    def _take_topic(
        self, codec: PackedFetchCodec, name: bytes, topic: SessionTopic, entries: bytes
    ) -> None:
        is_resized = len(entries) != len(topic.entries)
        if is_resized:
            topic.split = codec.splitter(entries)
            topic.around = codec.around_partitions(name, codec.count_of(entries))
        topic.entries, topic.response = entries, None
        each, find = topic.split(entries), topic.by_entry.get
        named = {*each}
        if len(named) < len(each):
            raise RepeatedPartitionError
        fetches: list[Any] = [*map(find, each)]
        if is_resized or not all(fetches):
            self._replace_entries(codec, name, topic.by_entry, each, named)
            fetches = [*map(find, each)]
        topic.fetches = fetches

    def _replace_entries(
        self,
        codec: PackedFetchCodec,
        name: bytes,
        by_entry: dict[bytes, PartitionFetch],
        entries: tuple[bytes, ...],
        named: set[bytes],
    ) -> None:
        """Decode a topic's partition entries that differ from those in the previous Fetch request,
        and remove the partitions that the new request omits.
        """
        gone = [*filterfalse(named.__contains__, by_entry)]
        replaced = {by_entry.pop(entry).key for entry in gone}
        new = [*filterfalse(by_entry.__contains__, entries)]
        (topic,) = codec.decode_runs([(name, b"".join(new))])
        for entry, wanted in zip(new, topic.partitions, strict=True):
            key = key_of(topic.topic, topic.topic_id, wanted.partition)
            if key in replaced:
                replaced.remove(key)
            elif key in self.entries:
                raise RepeatedPartitionError
            by_entry[entry] = self.add(topic, wanted)
        for key in replaced:
            self.forget(key)

    def name_of(self, fetch: PartitionFetch) -> bytes:
        """Return the id or name of a partition's topic as bytes, for use as a key in
        `self.topics`.
        """
        return fetch.topic_id.bytes if self._by_id else fetch.topic.encode()

    def in_request_order(self, names: Container[bytes]) -> list[PartitionFetch]:
        """Return the partitions of the topics in `names`, in the order of the request."""
        fetches: list[PartitionFetch] = []
        taken: dict[bytes, int] = {}
        for name, entries in self.request.runs:
            if name in names:
                first = taken.get(name, 0)
                end = taken[name] = first + self.request.codec.count_of(entries)
                fetches += self.topics[name].fetches[first:end]
        return fetches

    def to_read(self, is_incremental: bool) -> list[PartitionFetch]:
        """Return the dirty partitions in the order of the request, because the client chooses that
        order to share `max_bytes` fairly among its partitions.
        """
        if len(self.dirty) < 2:
            return [*self.dirty.values()]
        dirty = set(self.dirty.values())
        return [*filter(dirty.__contains__, self.in_request_order({*map(self.name_of, dirty)}))]

    def move_to_end(self, fetch: PartitionFetch) -> None:
        """Do nothing. An implicit session does not rotate its partitions, because it reads them in
        the order of each Fetch request.
        """

    def end_wait(self, waiting: DelayedOperation) -> None:
        """Record that the Fetch request is no longer waiting for data. The session keeps watching
        its partitions for changes.
        """
        self.waiting = None


def terms_of(params: FetchParams) -> tuple[object, ...]:
    """Return the fetch parameters that a session's cached responses depend on: the API version, the
    isolation level, the kind of consumer and its permissions.

    An implicit session can be reused only by a request for which these are the same.
    """
    caller = params.caller
    access = None if caller is None else (caller.principal, caller.acl_generation)
    return params.api_version, params.reads_committed, params.is_debugging, access


class Connection(Protocol):
    """A client connection, which can have one implicit session."""

    def when_lost(self, callback: Callable[[], None]) -> None:
        """Register a callback to run when the connection has been closed by either side."""
        ...


class ImplicitSessionCache:
    """A broker's implicit sessions, limited to `slots` sessions and to a `share` of
    `MAX_TOTAL_WEIGHT`.
    """

    __slots__ = ("_by_connection", "_followed", "_max_weight", "_slots", "weight")

    def __init__(self, slots: int, share: float) -> None:
        self._max_weight = int(MAX_TOTAL_WEIGHT * share)
        self._slots = slots
        # The least recently used session comes first.
        self._by_connection: dict[Connection, ImplicitSession] = {}
        self._followed: set[Connection] = set()
        self.weight = 0

    def session_for(
        self, connection: Connection, request: PackedTopics, params: FetchParams, now_ms: int
    ) -> ImplicitSession | None:
        """Return the connection's implicit session, after creating it if necessary and replacing
        its partitions with those of `request`.

        Return None if the request must be served without a session, because the cache is full or
        the request names a partition twice.
        """
        session = self._take_out(connection)
        if session is not None and session.terms != terms_of(params):
            session.close()
            session = None
        weight = request.partition_count + 2 * len(request)
        if not self._make_room(weight, now_ms):
            if session is not None:
                session.close()
            return None
        session = self._by_connection[connection] = session or ImplicitSession(params)
        session.weight, session.last_used_ms = weight, now_ms
        self.weight += weight
        if connection not in self._followed:
            self._followed.add(connection)
            connection.when_lost(partial(self._connection_lost, connection))
        try:
            session.take_request(request)
        except RepeatedPartitionError:
            self.remove(connection)
            return None
        return session

    def remove(self, connection: Connection) -> None:
        """Close the connection's session, if it has one."""
        session = self._take_out(connection)
        if session is not None:
            session.close()

    def _take_out(self, connection: Connection) -> ImplicitSession | None:
        session = self._by_connection.pop(connection, None)
        if session is not None:
            self.weight -= session.weight
        return session

    def _make_room(self, weight: int, now_ms: int) -> bool:
        """Evict idle sessions until the cache has space for a session of size `weight`, and return
        whether that succeeded.

        Sessions in use are never evicted. With more consumers than slots, they would otherwise keep
        evicting each other's sessions before any could be reused.
        """
        while len(self._by_connection) >= self._slots or self.weight + weight > self._max_weight:
            not_waiting = (each for each in self._by_connection.items() if each[1].waiting is None)
            oldest = next(not_waiting, None)
            if oldest is None or now_ms - oldest[1].last_used_ms <= IDLE_EVICTION_MS:
                return False
            self.remove(oldest[0])
        return True

    def _connection_lost(self, connection: Connection) -> None:
        self._followed.remove(connection)
        self.remove(connection)
