"""What the runtime needs of a coordinator, and of the broker around it."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple, Protocol

from minikafka.protocol.coordinator_records import Schemas
from minikafka.records.batch import BatchHeader
from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.server.coordinators.decision import CoordinatorRecord, CurrentTime, Decision, Waiter
from minikafka.server.metadata.image import MetadataImage


class CoordinatorShard(Protocol):
    """The state machine of one partition of a coordinator's topic."""

    @property
    def schemas(self) -> Schemas:
        """The record types of its topic."""
        ...

    def replay(self, record: CoordinatorRecord, wall_ms: int) -> None:
        """Take in a record that is in the log."""
        ...

    def replay_in_transaction(self, producer_id: int, record: CoordinatorRecord) -> None:
        """Take in a record of a producer's open transaction."""
        ...

    def replay_end_transaction(self, producer_id: int, wall_ms: int, *, committed: bool) -> None:
        """The marker that ends a producer's transaction is in the log."""
        ...

    def on_refused(self, decision: Decision, now: CurrentTime) -> None:
        """The records of this decision are not in the log: take back what deciding has changed.

        All its answers become errors; others that waited for it can be added to them.
        """
        ...

    def on_loaded(self, now: CurrentTime) -> None:
        """The whole log has been replayed; requests come from now on."""
        ...

    def waiters(self) -> Iterator[Waiter]:
        """Every request that waits here for others, like a JoinGroup for the other members."""
        ...

    def next_deadline_ms(self) -> int | None:
        """When to call `expire_timers` at the latest, in loop time."""
        ...

    def expire_timers(self, decision: Decision, now: CurrentTime) -> None:
        """Decide what timers that have run out ask for, those of one group at a time: a write that
        is refused concerns nobody else."""
        ...

    def expirable(self) -> list[Any]:
        """The keys of all that may expire."""
        ...

    def remove_expired(self, decision: Decision, now: CurrentTime, keys: Collection[Any]) -> None:
        """Write tombstones for those that have been kept for their retention time.

        `keys` are a few of `expirable`, and some of them may have gone since.
        """
        ...

    def on_topics_changed(self, names: Collection[str]) -> None:
        """These topics were created, deleted, or have other partitions or replicas than before."""
        ...

    def on_topics_deleted(self, names: Collection[str], decision: Decision) -> None:
        """Write tombstones for what was kept for topics that are gone, see `TOMBSTONES_AT_ONCE`."""
        ...


class Replica(Protocol):
    """A partition on this broker."""

    is_leader: bool
    leader_epoch: int
    high_watermark: int
    log: Any
    rules: Any
    waiting_produces: dict[Any, None]


class ReplicaManager(Protocol):
    """The partitions of this broker."""

    def partition(self, topic: str, index: int) -> Any:
        """A replica by name; raises KafkaError when it is not here."""
        ...

    def storage_failed(self, partition: Any, error: OSError) -> None:
        """A read of this partition's log failed."""
        ...


class RecordAppender(Protocol):
    """The way into a partition."""

    def append_own_batch(
        self, partition: Any, batch: memoryview, header: BatchHeader, wall_ms: int
    ) -> Any:
        """Append as the leader with acks=all, and wake who waits for it. Raises KafkaError."""
        ...


class Purgatory(Protocol):
    """Delayed operations: tried again when the high watermark has moved."""

    def park(self, operation: Any, wait_ms: int) -> None:
        """Keep `operation`; its `expire` is called after `wait_ms`."""
        ...

    def release(self, operation: Any) -> None:
        """`operation` waits no more."""
        ...


class BrokerParts(NamedTuple):
    """What of a broker its coordinators work with."""

    image: MetadataImage
    replicas: ReplicaManager
    appender: RecordAppender
    purgatory: Purgatory
    loop: asyncio.AbstractEventLoop
    wall_clock: WallClock
    age_clock: AgeClock


class CoordinatorConfig(NamedTuple):
    """The settings that each kind of coordinator has under names of its own."""

    write_timeout_ms: int
    """How long a response waits for the replicas."""
    codec: int
    """Compression of the records."""
    expiration_interval_ms: int
    """How often `remove_expired` is called."""
    is_compacted: bool = True
    """If not, every record is replayed, and with its offset: the shard says what it needs."""
