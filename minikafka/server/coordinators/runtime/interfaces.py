"""The interfaces that the coordinator runtime requires from a coordinator's state machine and from
the broker.
"""

import asyncio
from collections.abc import Collection, Iterator
from typing import Any, NamedTuple, Never, Protocol

from minikafka.protocol.coordinator_records import Schemas
from minikafka.protocol.errors import KafkaError
from minikafka.records.batch import BatchHeader
from minikafka.records.rules import ProduceRules
from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.server.coordinators.decision import CoordinatorRecord, CurrentTime, Decision, Waiter
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.metadata.image import MetadataImage


class CoordinatorShard(Protocol):
    """The state machine of one partition of a coordinator's topic."""

    @property
    def schemas(self) -> Schemas:
        """The record types of the coordinator's internal topic."""
        ...

    @property
    def has_sessions(self) -> bool:
        """Whether the coordinator's deadlines are extended by heartbeats."""
        ...

    def replay(self, record: CoordinatorRecord, wall_ms: int) -> None:
        """Apply a record from the coordinator's log to its in-memory state. `wall_ms` is the
        record's timestamp.
        """
        ...

    def replay_in_transaction(self, producer_id: int, record: CoordinatorRecord) -> None:
        """Handle a record in the coordinator's log that belongs to a producer's open
        transaction.
        """
        ...

    def replay_end_transaction(self, producer_id: int, wall_ms: int, *, committed: bool) -> None:
        """Handle the marker that commits or aborts a producer's transaction."""
        ...

    def on_refused(self, decision: Decision, now: CurrentTime) -> None:
        """Undo the in-memory changes of a coordinator operation whose records could not be appended
        to the log.

        Afterwards, the caller fails every request in `decision.answers`. This method may add more
        requests to that list.
        """
        ...

    def on_loaded(self, now: CurrentTime) -> None:
        """Prepare the coordinator to serve requests after its whole log has been replayed."""
        ...

    def waiters(self) -> Iterator[Waiter[Never]]:
        """Yield the requests that the coordinator has not responded to yet, such as a pending
        JoinGroup.
        """
        ...

    def tables(self) -> list[dict[Any, Any]]:
        """Return the dicts that hold most of the state, so that the runtime can empty them
        gradually after it has closed the coordinator.
        """
        ...

    def next_deadline_ms(self) -> int | None:
        """Return the coordinator's earliest timer deadline in milliseconds of event loop time, or
        None if it has no timers.
        """
        ...

    def expire_timers(self, decision: Decision, now: CurrentTime) -> None:
        """Handle the coordinator's expired timers, such as session or transaction timeouts.

        A call may handle only some of them, because the caller repeats it until no deadline has
        passed. The group coordinator handles one group per call, so that a failed write does not
        affect other groups.
        """
        ...

    def expirable(self) -> list[Any]:
        """Return the keys, such as group ids or transactional ids, whose data the coordinator
        should check for expiry.
        """
        ...

    def remove_expired(self, decision: Decision, now: CurrentTime, keys: Collection[Any]) -> None:
        """Add tombstones for the coordinator's data that has exceeded its retention time.

        Only the given `keys`, such as group ids, are checked. They come from an earlier call of
        `expirable`, so some of them may no longer exist.
        """
        ...

    def on_topics_changed(self, names: Collection[str]) -> None:
        """Handle topics that were created or deleted, or whose partitions or replicas changed."""
        ...

    def on_topics_deleted(self, names: Collection[str], decision: Decision) -> None:
        """Add tombstones for the coordinator's data about deleted topics.

        The method may stop after `MAX_TOMBSTONES_PER_STEP` tombstones, in which case it is called
        again.
        """
        ...


class DelayedOperation(Protocol):
    """A coordinator as the purgatory sees it, while its records wait to be replicated."""

    def try_complete(self) -> None: ...
    def expire(self) -> None: ...
    def fail(self, error: KafkaError) -> None: ...


class Replica(Protocol):
    """This broker's replica of one partition."""

    name: str
    is_leader: bool
    leader_epoch: int
    high_watermark: int
    log: PartitionLog
    rules: ProduceRules
    waiting_produces: dict[DelayedOperation, None]

    def delete_records(self, offset: int) -> int:
        """Advance the log start offset."""
        ...


type ReturnedReplica = Any
"""A `Replica` that a coordinator passes back to the broker. The broker accepts only its own class,
which belongs to a package that the coordinators must not import.
"""


class ReplicaManager(Protocol):
    """The component that holds this broker's replicas."""

    @property
    def flushes_transaction_log(self) -> bool:
        """Whether this broker flushes each append to the transaction coordinators' topic."""
        ...

    def partition(self, topic: str, index: int) -> Replica:
        """Return this broker's replica of a partition. Raises `KafkaError` if the broker has no
        such replica.
        """
        ...

    def storage_failed(self, partition: ReturnedReplica, error: OSError) -> None:
        """Report an I/O error in the partition's log."""
        ...


class Appended(Protocol):
    """The result of an append."""

    base_offset: int


class RecordAppender(Protocol):
    """The component that appends batches to partitions."""

    def append_own_batch(
        self, partition: ReturnedReplica, batch: memoryview, header: BatchHeader, wall_ms: int
    ) -> Appended:
        """Append a record batch that the broker itself has built to a partition, and wake waiting
        fetches.

        The append is checked like a Produce request with acks=all. Raises `KafkaError` if it fails.
        """
        ...


class Purgatory(Protocol):
    """The component that holds delayed operations until they complete or time out."""

    def park(self, operation: DelayedOperation, wait_ms: int) -> None:
        """Keep a delayed operation waiting, and call its `expire` method after `wait_ms` unless it
        is released earlier.
        """
        ...

    def release(self, operation: DelayedOperation) -> None:
        """Remove a delayed operation from the purgatory and cancel its timeout."""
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
    """The settings of the group, transaction or share coordinators on a broker."""

    write_timeout_ms: int
    """The maximum time that a response waits for its records to be replicated."""
    codec: int
    """The compression codec of the record batches that the coordinator writes."""
    expiration_interval_ms: int
    """The interval at which the coordinator deletes expired data, such as old offsets."""
    is_compacted: bool = True
    """Whether the coordinator's topic is compacted. If it is not, the coordinator replays every
    record while loading and receives each record's offset.
    """
