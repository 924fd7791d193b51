"""The interfaces that the coordinator runtime requires from shards and from the broker."""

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
        """The record types of the shard's topic."""
        ...

    def replay(self, record: CoordinatorRecord, wall_ms: int) -> None:
        """Apply a record from the log to the state."""
        ...

    def replay_in_transaction(self, producer_id: int, record: CoordinatorRecord) -> None:
        """Handle a record that belongs to a producer's open transaction."""
        ...

    def replay_end_transaction(self, producer_id: int, wall_ms: int, *, committed: bool) -> None:
        """Handle the marker that commits or aborts a producer's transaction."""
        ...

    def on_refused(self, decision: Decision, now: CurrentTime) -> None:
        """Undo the in-memory changes of a decision whose records could not be appended.

        The runtime then fails all waiters in the decision. The shard may add more waiters to it.
        """
        ...

    def on_loaded(self, now: CurrentTime) -> None:
        """Prepare to serve requests after the whole log has been replayed."""
        ...

    def waiters(self) -> Iterator[Waiter]:
        """Yield the requests that the shard is holding, such as a pending JoinGroup."""
        ...

    def next_deadline_ms(self) -> int | None:
        """Return the event loop time at which `expire_timers` must next be called, or None."""
        ...

    def expire_timers(self, decision: Decision, now: CurrentTime) -> None:
        """Handle expired timers.

        Each call handles only one group, so that a failed write does not affect other groups.
        """
        ...

    def expirable(self) -> list[Any]:
        """Return the keys of all entries that could expire."""
        ...

    def remove_expired(self, decision: Decision, now: CurrentTime, keys: Collection[Any]) -> None:
        """Add tombstones for the entries that have exceeded their retention time.

        `keys` is a subset of the result of `expirable`. Some of those entries may have been deleted
        since.
        """
        ...

    def on_topics_changed(self, names: Collection[str]) -> None:
        """Handle topics that were created or deleted, or whose partitions or replicas changed."""
        ...

    def on_topics_deleted(self, names: Collection[str], decision: Decision) -> None:
        """Add tombstones for the data of deleted topics. See `MAX_TOMBSTONES_PER_STEP`."""
        ...


class Replica(Protocol):
    """This broker's replica of one partition."""

    is_leader: bool
    leader_epoch: int
    high_watermark: int
    log: Any
    rules: Any
    waiting_produces: dict[Any, None]


class ReplicaManager(Protocol):
    """The component that holds this broker's replicas."""

    def partition(self, topic: str, index: int) -> Any:
        """Return a local replica. Raises `KafkaError` if this broker does not host it."""
        ...

    def storage_failed(self, partition: Any, error: OSError) -> None:
        """Report an I/O error in the partition's log."""
        ...


class RecordAppender(Protocol):
    """The component that appends batches to partitions."""

    def append_own_batch(
        self, partition: Any, batch: memoryview, header: BatchHeader, wall_ms: int
    ) -> Any:
        """Append a batch with acks=all and wake waiting fetches. Raises `KafkaError`."""
        ...


class Purgatory(Protocol):
    """The component that holds delayed operations until they complete or time out."""

    def park(self, operation: Any, wait_ms: int) -> None:
        """Hold `operation` and call its `expire` method after `wait_ms`."""
        ...

    def release(self, operation: Any) -> None:
        """Stop holding `operation` and cancel its timeout."""
        ...


class BrokerParts(NamedTuple):
    """The broker components that coordinators use."""

    image: MetadataImage
    replicas: ReplicaManager
    appender: RecordAppender
    purgatory: Purgatory
    loop: asyncio.AbstractEventLoop
    wall_clock: WallClock
    age_clock: AgeClock


class CoordinatorConfig(NamedTuple):
    """The settings of a coordinator runtime. Each kind of coordinator has its own broker
    settings.
    """

    write_timeout_ms: int
    """The maximum time that a response waits for its records to be replicated."""
    codec: int
    """The compression codec of the record batches."""
    expiration_interval_ms: int
    """The interval between calls of the shard's `remove_expired`."""
    is_compacted: bool = True
    """Whether the coordinator's topic is compacted. If it is not, loading replays every record and
    passes the record's offset to the shard.
    """
