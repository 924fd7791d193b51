"""Fetch sessions (KIP-227): a fetcher names its partitions once, then only what changes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.fetch_metadata import (
    FINAL_EPOCH,
    INITIAL_EPOCH,
    NO_SESSION,
    next_epoch,
)
from minikafka.server.replication.fetched_partitions import (
    CONSUMER,
    FetchedPartitions,
    PartitionFetch,
    key_of,
)

if TYPE_CHECKING:
    from random import Random

    from minikafka.protocol.messages.fetch import FetchRequest
    from minikafka.server.replication.delayed_operation import DelayedOperation
    from minikafka.server.replication.reading import FetchParams
    from minikafka.server.security.authorizer.caller import Caller

# A session nobody used for this long makes room for another, as in Kafka.
IDLE_EVICTION_MS = 120_000


class FetchSession(FetchedPartitions):
    """Partitions that are known from one request to the next, and watched all the time.

    With an authorizer it has an `owner`: the caller with whose rights they were looked up.
    """

    __slots__ = (
        "broker_epoch",
        "epoch",
        "last_used_ms",
        "owner",
        "uses_topic_ids",
    )

    def __init__(
        self, session_id: int, *, replica_id: int, uses_topic_ids: bool, now_ms: int
    ) -> None:
        super().__init__(replica_id)
        self.is_watching = True
        self.session_id = session_id
        self.epoch = 1
        self.broker_epoch = -1
        self.owner: Caller | None = None
        self.uses_topic_ids = uses_topic_ids
        self.last_used_ms = now_ms

    def end_wait(self, waiting: DelayedOperation) -> None:
        """A fetch waits no more; the next one may have taken its place already."""
        if self.waiting is waiting:
            self.waiting = None

    @property
    def privileged(self) -> bool:
        """A follower's session is worth more than a consumer's."""
        return self.replica_id != CONSUMER

    def changed(self, fetch: PartitionFetch) -> None:
        """The state of the partition has moved; until then a replica had all there was."""
        if self.replica_id != CONSUMER and fetch.key not in self.dirty:
            partition = fetch.partition
            follower = None if partition is None else partition.followers.get(self.replica_id)
            if follower is not None and follower.log_end_offset == fetch.fetch_offset:
                follower.last_caught_up_ms = max(follower.last_caught_up_ms, self.last_used_ms)
        self.dirty[fetch.key] = fetch

    def update_broker_epoch(self, broker_epoch: int) -> None:
        """A replica tells its broker epoch; with a new one all that it has must be told anew."""
        if broker_epoch != self.broker_epoch:
            self.broker_epoch = broker_epoch
            self.dirty.update(self.entries)


class FetchSessionCache:
    """The sessions of one broker, at most `max.incremental.fetch.session.cache.slots`."""

    __slots__ = ("_by_id", "_random", "_slots")

    def __init__(self, slots: int, random_source: Random) -> None:
        self._slots = slots
        self._random = random_source
        self._by_id: dict[int, FetchSession] = {}  # least recently used first

    def __len__(self) -> int:
        return len(self._by_id)

    def __iter__(self) -> Iterator[FetchSession]:
        return iter(self._by_id.values())

    def get(self, session_id: int) -> FetchSession | None:
        """A session, as it is."""
        return self._by_id.get(session_id)

    def guard(self, request: FetchRequest, caller: Caller, replica_id: int) -> None:
        """With an authorizer, before `partitions_of`: another's session is as good as unknown, and
        a change of the ACLs counts for all partitions of one's own.
        """
        session = self._by_id.get(request.session_id)
        if session is None or (owner := session.owner) is None:
            return
        is_own = owner.principal == caller.principal and owner.host == caller.host
        if not is_own or session.replica_id != replica_id:
            request.session_id = NO_SESSION
        elif owner.acl_generation is not caller.acl_generation:
            session.owner = caller
            session.resolve_again()

    def partitions_of(
        self, request: FetchRequest, params: FetchParams, by_id: bool, now_ms: int
    ) -> tuple[FetchedPartitions, bool]:
        """What a request reads, and whether it is incremental. Raises KafkaError as `use`."""
        session_id, epoch, replica_id = request.session_id, request.session_epoch, params.replica_id
        if epoch not in (INITIAL_EPOCH, FINAL_EPOCH):
            session = self.use(session_id, epoch, uses_topic_ids=by_id, now_ms=now_ms)
            session.update_broker_epoch(params.broker_epoch)
            session.update(request.topics)
            for topic in request.forgotten_topics_data:
                for index in topic.partitions:
                    session.forget(key_of(topic.topic, topic.topic_id, index))
            if session.entries:  # else what the request names is fetched without a session
                return session, True
        self.remove(session_id)
        created = None
        if epoch == INITIAL_EPOCH:
            created = self.create(replica_id=replica_id, uses_topic_ids=by_id, now_ms=now_ms)
        if created is not None:
            created.owner = params.caller
        partitions = created or FetchedPartitions(replica_id)
        partitions.update(request.topics)
        return partitions, False

    def create(
        self, *, replica_id: int = CONSUMER, uses_topic_ids: bool, now_ms: int
    ) -> FetchSession | None:
        """A new session, or None when there is no slot: the fetcher goes on without one."""
        privileged = replica_id != CONSUMER
        if len(self._by_id) >= self._slots and not self._make_room(privileged, now_ms):
            return None
        session_id = 0
        while session_id == 0 or session_id in self._by_id:
            session_id = self._random.getrandbits(31)
        session = FetchSession(
            session_id, replica_id=replica_id, uses_topic_ids=uses_topic_ids, now_ms=now_ms
        )
        self._by_id[session_id] = session
        return session

    def use(
        self, session_id: int, epoch: int, *, uses_topic_ids: bool, now_ms: int
    ) -> FetchSession:
        """The session of an incremental fetch, its epoch advanced.

        Raises `KafkaError` 70 (unknown), 71 (not the next epoch), 106 (names and ids mixed).
        """
        session = self._by_id.get(session_id)
        if session is None:
            raise KafkaError(ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        if session.epoch != epoch:
            raise KafkaError(ErrorCode.INVALID_FETCH_SESSION_EPOCH)
        if session.uses_topic_ids != uses_topic_ids:
            raise KafkaError(ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR)
        session.epoch = next_epoch(epoch)
        session.last_used_ms = now_ms
        self._by_id[session_id] = self._by_id.pop(session_id)
        return session

    def remove(self, session_id: int) -> None:
        """End a session; an unknown id is no error."""
        session = self._by_id.pop(session_id, None)
        if session is not None:
            session.close()

    def _make_room(self, privileged: bool, now_ms: int) -> bool:
        oldest = next(iter(self._by_id.values()), None)
        if oldest is None:
            return False
        if now_ms - oldest.last_used_ms > IDLE_EVICTION_MS:
            self.remove(oldest.session_id)
            return True
        if privileged:
            for session in self._by_id.values():
                if not session.privileged:
                    self.remove(session.session_id)
                    return True
        return False
