"""All shards of one internal topic on this broker: finds the one of a key, and follows leadership.

A shard is loaded when this broker becomes the leader of its partition, whether somebody asks for
it or not: from then on offsets expire and members time out. Until the topic exists no module of
a shard is loaded: many brokers in tests never serve a group.
"""

from __future__ import annotations

from collections import deque
from functools import lru_cache
from typing import TYPE_CHECKING, Generic, TypeVar

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.slices import Steps, run_in_slices
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from minikafka.server.coordinators.decision import CurrentTime, Decision, Waiter
    from minikafka.server.coordinators.runtime.interfaces import (
        BrokerParts,
        CoordinatorConfig,
        CoordinatorShard,
    )
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage

ShardT = TypeVar("ShardT", bound="CoordinatorShard")

_DESCRIPTOR_WAIT_S = 0.1


def java_hash(text: str) -> int:
    """`String.hashCode` of Java, as a signed 32-bit number: over UTF-16 code units."""
    value = 0
    units = text.encode("utf-16-be", "surrogatepass")
    for index in range(0, len(units), 2):
        value = (31 * value + (units[index] << 8 | units[index + 1])) & 0xFFFFFFFF
    return value - (1 << 32) if value >= 1 << 31 else value


@lru_cache(maxsize=256)  # The hash is a loop in Python: a tenth of a heartbeat.
def partition_for(key: str, count: int) -> int:
    """The partition of an internal topic that is responsible for `key`: a group id, a transactional
    id, or what a share group calls one of its partitions.

    A negative hash is negated, unlike that of a record's key, whose sign bit is cleared; the one
    number whose absolute value no Java int holds counts as 0.
    """
    value = java_hash(key)
    return 0 if value == -(1 << 31) else abs(value) % count


class CoordinatorRuntime(Generic[ShardT]):
    """The coordinators of `topic`, from `start` to `close`. One after the other is loaded.

    `make_shard` makes one that knows nothing yet.
    """

    __slots__ = (
        "_broker",
        "_config",
        "_contexts",
        "_is_open",
        "_loading",
        "_make_shard",
        "topic",
    )

    def __init__(
        self,
        topic: str,
        make_shard: Callable[[], ShardT],
        broker: BrokerParts,
        config: CoordinatorConfig,
    ) -> None:
        self.topic = topic
        self._make_shard = make_shard
        self._broker = broker
        self._config = config
        self._contexts: dict[int, CoordinatorContext[ShardT]] = {}
        self._loading: deque[CoordinatorContext[ShardT]] = deque()
        self._is_open = False

    def start(self) -> None:
        """Load every shard that is led here, and follow leadership from now on."""
        assert not self._is_open, "started twice"
        self._is_open = True
        for index in range(self.partition_count):
            self._follow_leadership(index)
        self._schedule_expiration()

    @property
    def is_open(self) -> bool:
        """Whether it was started, and the broker does not stop."""
        return self._is_open

    @property
    def partition_count(self) -> int:
        """Partitions of the topic, 0 until it exists."""
        topic = self._broker.image.topics.get(self.topic)
        return 0 if topic is None else len(topic.partitions)

    def partition_for(self, key: str) -> int | None:
        """The partition responsible for `key`; None until the topic exists."""
        count = self.partition_count
        return partition_for(key, count) if count else None

    def write(
        self,
        key: str,
        waiter: Waiter,
        operation: Callable[[ShardT, Decision, CurrentTime], None],
    ) -> None:
        """Have the shard responsible for `key` decide.

        `waiter` fails with 14 (loading), 15 (the topic does not exist), 16 (led elsewhere).
        """
        context = self._context(key, waiter)
        if context is not None:
            context.write(waiter, operation)

    def read(self, key: str, waiter: Waiter, query: Callable[[ShardT], object]) -> None:
        """Answer `waiter` with what the shard of `key` says; it fails as in `write`."""
        context = self._context(key, waiter)
        if context is not None:
            context.read(waiter, query)

    def end_transaction(self, index: int, producer_id: int, *, committed: bool) -> None:
        """The marker of a producer's transaction has been appended to partition `index`."""
        context = self._contexts.get(index)
        if context is not None:
            context.end_transaction(producer_id, committed=committed)

    def _context(self, key: str, waiter: Waiter) -> CoordinatorContext[ShardT] | None:
        index = self.partition_for(key)
        if index is None:
            waiter.fail(KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE))
            return None
        context = self._contexts.get(index)
        if context is None:
            waiter.fail(KafkaError(ErrorCode.NOT_COORDINATOR))
        return context

    def coordinator_epoch(self, key: str) -> int | None:
        """The leader epoch in which this broker coordinates `key`; None if it does not."""
        index = self.partition_for(key)
        context = None if index is None else self._contexts.get(index)
        return None if context is None else context.epoch

    def contexts(self) -> Iterator[CoordinatorContext[ShardT]]:
        """One for every partition that is led here."""
        return iter(list(self._contexts.values()))

    # -- leadership -------------------------------------------------------------------------------

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Follow a committed change of the metadata; after the replicas have."""
        if not self._is_open:
            return
        if self.topic in delta.deleted_topics:
            for index in list(self._contexts):
                self._unload(index)
        for name, index in delta.changed_partitions:
            if name == self.topic:
                self._follow_leadership(index)
        changed = {*delta.deleted_topics, *(name for name, _ in delta.changed_partitions)}
        for context in self.contexts() if changed else ():
            context.on_topics_deleted(delta.deleted_topics)
            context.on_topics_changed(changed)
        if delta.deleted_topics:
            run_in_slices(self._in_each(CoordinatorContext.remove_deleted_topics))

    def replica_started(self, topic: str, index: int) -> None:
        """A replica of this broker is there, perhaps some turns after the metadata said so."""
        if self._is_open and topic == self.topic:
            self._follow_leadership(index)

    def _follow_leadership(self, index: int) -> None:
        try:
            replica = self._broker.replicas.partition(self.topic, index)
        except KafkaError:
            self._unload(index)
            return
        context = self._contexts.get(index)
        if context is not None:
            unmoved = context.replica is replica and context.epoch == replica.leader_epoch
            if unmoved and replica.is_leader:
                return
            self._unload(index)
        if replica.is_leader:
            context = self._contexts[index] = CoordinatorContext(
                f"{self.topic}-{index}", replica, self._make_shard, self._broker, self._config
            )
            self._load(context)

    def _unload(self, index: int) -> None:
        context = self._contexts.pop(index, None)
        if context is not None:
            context.close()

    # -- loading ----------------------------------------------------------------------------------

    def _load(self, context: CoordinatorContext[ShardT]) -> None:
        """Load it at once if that is nothing, or in its turn."""
        if context.is_empty:
            context.load_piece()
            return
        self._loading.append(context)
        if len(self._loading) == 1:
            self._load_piece()

    def _load_piece(self) -> None:
        """A piece of the first in the queue; everybody else has a turn before the next one."""
        try:
            loaded = self._loading[0].load_piece()
        except OSError:
            self._broker.loop.call_later(_DESCRIPTOR_WAIT_S, self._load_piece)
        else:
            self._broker.loop.call_soon(self._continue_loading, loaded)

    def _continue_loading(self, loaded: bool) -> None:
        if loaded:
            self._loading.popleft()
        if self._loading:
            self._load_piece()

    # -- expiration and end -----------------------------------------------------------------------

    def _schedule_expiration(self) -> None:
        if self._is_open:
            interval_ms = self._config.expiration_interval_ms
            self._broker.age_clock.call_later(interval_ms, self._remove_expired)

    def _remove_expired(self) -> None:
        run_in_slices(self._expire())

    def _expire(self) -> Steps[None]:
        yield from self._in_each(CoordinatorContext.remove_expired)
        self._schedule_expiration()

    def _in_each(self, work: Callable[[CoordinatorContext[ShardT]], Steps[None]]) -> Steps[None]:
        for context in self.contexts():
            yield from work(context)

    def close(self) -> None:
        """The broker stops: whoever waits is sent away."""
        self._is_open = False
        for index in list(self._contexts):
            self._unload(index)
