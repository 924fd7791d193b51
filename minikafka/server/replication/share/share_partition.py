"""One partition as the queue of one share group (KIP-932): who holds which record, and how long.

    available ──acquire──▶ acquired ──accept──▶ acknowledged
        ▲                     ├──reject, gap──▶ archived
        └──release, or the────┘                    ▲
           lock's end ─────at the delivery limit───┘

Acquiring is kept in memory alone. Every other change is noted for the share coordinator, and stays
noted until the host says that it is written. Times are ms of any one clock.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.share.acknowledgements import AcknowledgeType, runs
from minikafka.server.replication.share.in_flight import (
    FINISHED,
    Delivery,
    InFlightRecords,
    RecordRange,
    RecordState,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from minikafka.server.replication.share.acknowledgements import AcknowledgementBatch
    from minikafka.server.settings.group_configs import DeliveryConfig

StateBatch = tuple[int, int, int, int]
"""(first offset, last offset, state, delivery count), as the share coordinator keeps them."""
Acquired = tuple[int, int, int]
"""(first offset, last offset, delivery count)"""

_AVAILABLE, _ACQUIRED, _ARCHIVED = RecordState.AVAILABLE, RecordState.ACQUIRED, RecordState.ARCHIVED
_NEVER_ACQUIRED: Final = Delivery(_AVAILABLE)
_MAX_INT32: Final = 2**31 - 1


class Batches(Protocol):
    """The batches that a fetch can carry, from the one with `next_fetch_offset` on."""

    first_offset: int

    def end_of_batch(self, offset: int) -> int:
        """The last offset of the first batch that reaches `offset`, or else of the last one."""
        ...

    def borders(self, first_offset: int, last_offset: int) -> Iterable[int]:
        """Where batches begin behind `first_offset`, up to `last_offset`."""
        ...

    def aborted(self, first_offset: int, last_offset: int) -> Iterable[tuple[int, int]]:
        """Those of these offsets that are kept back, for their transaction was aborted."""
        ...


class Demand(NamedTuple):
    """What a member asks for. Without `is_record_limit` (KIP-1206) it gets whole batches, in ranges
    of about `batch_size` records."""

    member_id: str
    max_records: int
    batch_size: int
    is_record_limit: bool


class StateUpdate(NamedTuple):
    """What the share coordinator is to be told; `change_count` changes have gone into it."""

    start_offset: int
    delivery_complete_count: int
    batches: list[StateBatch]
    change_count: int


class SharePartition:
    """Owns the records `in_flight`; `written_start_offset` is the start as last stored.

    `given_up` has what was archived at the delivery limit, until the host takes it out.
    """

    __slots__ = ("_changes", "given_up", "in_flight", "written_start_offset")

    def __init__(
        self, start_offset: int, written_start_offset: int, stored: Iterable[StateBatch] = ()
    ) -> None:
        """What lies between the `stored` batches is as if it had never been acquired."""
        self.written_start_offset = written_start_offset
        self.given_up: list[RecordRange] = []
        self._changes: list[StateBatch] = []
        in_flight = self.in_flight = InFlightRecords(start_offset)
        for first, last, state, count in sorted(stored):
            in_flight.extend(first - 1, _NEVER_ACQUIRED)
            if state in FINISHED:
                in_flight.extend(last, Delivery(RecordState(state), count))
            else:
                in_flight.extend(last, Delivery(_AVAILABLE, count, range(first, last + 1)))
        in_flight.advance()

    # -- acquiring --------------------------------------------------------------------------------

    def next_fetch_offset(self, config: DeliveryConfig) -> int | None:
        """The lowest offset that may be acquired; None while the window is full."""
        in_flight = self.in_flight
        for first, _, delivery in in_flight.ranges:
            if delivery.state is _AVAILABLE:
                return first
        return in_flight.end_offset if self._room(config) > 0 else None

    def acquire(
        self, demand: Demand, batches: Batches, config: DeliveryConfig, now_ms: int
    ) -> list[Acquired]:
        """Lock the lowest available offsets among `batches`: those given back, then new ones."""
        in_flight = self.in_flight
        self._archive_available(in_flight.start_offset, batches.first_offset - 1)  # compacted away
        acquired: list[Acquired] = []
        lock = partial(_lock, demand.member_id, now_ms + config.record_lock_duration_ms, acquired)
        wanted, begun = demand.max_records, None
        for available in [each for each in in_flight.ranges if each.delivery.state is _AVAILABLE]:
            offsets = available.delivery.first_acquired
            late_size = _late_attempt_size(available.delivery, config.delivery_count_limit)
            if (late_size and acquired) or (wanted <= 0 and offsets != begun):
                break
            last = _last_to_acquire(available, wanted, late_size, demand, batches)
            if last < available.first_offset:
                break
            self._lock_available(available.first_offset, last, batches, lock)
            wanted -= last - available.first_offset + 1
            if late_size or last < available.last_offset:
                break
            # What has gone out together does so again, unless the limit is strict.
            begun = None if demand.is_record_limit else offsets or None
        else:
            first, wanted = in_flight.end_offset, min(wanted, self._room(config))
            if wanted > 0 and (last := self._admit(wanted, demand, batches)) >= first:
                self._lock_available(first, last, batches, lock)
        in_flight.advance()
        return acquired

    def _room(self, config: DeliveryConfig) -> int:
        """What is left of the window, in which finished records count too."""
        in_flight = self.in_flight
        return config.partition_max_record_locks - (in_flight.end_offset - in_flight.start_offset)

    def _admit(self, wanted: int, demand: Demand, batches: Batches) -> int:
        """Take whole batches with `wanted` new records in flight; the last offset to acquire."""
        in_flight = self.in_flight
        first = in_flight.end_offset
        last = batches.end_of_batch(first + wanted - 1)
        for border in () if demand.is_record_limit else batches.borders(first, last):
            if border - in_flight.end_offset >= demand.batch_size:
                self._admit_range(border - 1)
        self._admit_range(last)
        return min(last, first + wanted - 1) if demand.is_record_limit else last

    def _admit_range(self, last_offset: int) -> None:
        offsets = range(self.in_flight.end_offset, last_offset + 1)
        self.in_flight.extend(last_offset, Delivery(_AVAILABLE, 0, offsets))

    def _lock_available(
        self, first: int, last: int, batches: Batches, lock: partial[Delivery]
    ) -> None:
        for aborted in batches.aborted(first, last):
            self._archive_available(*aborted)
        self.in_flight.change(first, last, lock)

    def _archive_available(self, first: int, last: int) -> None:
        def archive(records: RecordRange) -> Delivery:
            is_available = records.delivery.state is _AVAILABLE
            return self._note(records, _ARCHIVED) if is_available else records.delivery

        if first <= last:
            self.in_flight.extend(last, _NEVER_ACQUIRED)
            self.in_flight.change(first, last, archive)
            self.in_flight.advance()

    def follow_log_start(self, log_start_offset: int) -> None:
        """What is deleted from the log counts as finished, whoever holds it."""
        if log_start_offset > self.in_flight.start_offset:
            self.in_flight.advance(log_start_offset)

    # -- acknowledging ----------------------------------------------------------------------------

    def acknowledge(
        self,
        member_id: str,
        batches: Sequence[AcknowledgementBatch],
        config: DeliveryConfig,
        now_ms: int,
    ) -> None:
        """Apply all of these valid batches, or none; what is below the start offset is ignored.

        Raises KafkaError 121 (not held by this member, or renewing is off), 42 (never acquired).
        """
        in_flight = self.in_flight
        start = in_flight.start_offset
        batches = [batch for batch in batches if batch.last_offset >= start]
        for batch in batches:
            self._require_held(member_id, max(batch.first_offset, start), batch.last_offset)
            if not config.renew_acknowledge_enable and (
                AcknowledgeType.RENEW in batch.acknowledge_types
            ):
                text = "Renewing acquisition locks is not enabled for the group."
                raise KafkaError(ErrorCode.INVALID_RECORD_STATE, text)
        for batch in batches:
            for first, last, kind in runs(batch, start):
                in_flight.change(first, last, partial(self._acknowledged, kind, config, now_ms))
        in_flight.advance()

    def _require_held(self, member_id: str, first: int, last: int) -> None:
        in_flight = self.in_flight
        if not in_flight.ranges:
            raise KafkaError(ErrorCode.INVALID_RECORD_STATE, "No record is in flight.")
        if last >= in_flight.end_offset:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"Offset {last} has not been acquired.")
        for offset, _, delivery in in_flight.between(first, last):
            if delivery.member_id != member_id:
                whose = "is held by another member" if delivery.member_id else "is not acquired"
                text = f"The record at offset {max(offset, first)} {whose}."
                raise KafkaError(ErrorCode.INVALID_RECORD_STATE, text)

    def _acknowledged(
        self, kind: int, config: DeliveryConfig, now_ms: int, records: RecordRange
    ) -> Delivery:
        if kind == AcknowledgeType.ACCEPT:
            return self._note(records, RecordState.ACKNOWLEDGED)
        if kind == AcknowledgeType.RELEASE:
            return self._released(config, records)
        if kind == AcknowledgeType.RENEW:
            return records.delivery._replace(lock_ends_ms=now_ms + config.record_lock_duration_ms)
        return self._note(records, _ARCHIVED)

    # -- locks ------------------------------------------------------------------------------------

    def held(self) -> list[RecordRange]:
        """The records that are acquired."""
        return [each for each in self.in_flight.ranges if each.delivery.state is _ACQUIRED]

    def expire_locks(self, config: DeliveryConfig, now_ms: int) -> list[RecordRange]:
        """Release the records whose lock has ended, and return them."""
        ended = [each for each in self.held() if each.delivery.lock_ends_ms <= now_ms]
        self._release(ended, config)
        return ended

    def release_member(self, member_id: str, config: DeliveryConfig) -> None:
        """Release all that a member holds: its session has ended."""
        self._release([r for r in self.held() if r.delivery.member_id == member_id], config)

    def _release(self, held: list[RecordRange], config: DeliveryConfig) -> None:
        for first, last, _ in held:
            self.in_flight.change(first, last, partial(self._released, config))
        self.in_flight.advance()

    def _released(self, config: DeliveryConfig, records: RecordRange) -> Delivery:
        is_last = records.delivery.delivery_count >= config.delivery_count_limit
        if is_last:
            self.given_up.append(records)
        return self._note(records, _ARCHIVED if is_last else _AVAILABLE)

    # -- what is to be stored ---------------------------------------------------------------------

    def _note(self, records: RecordRange, state: RecordState) -> Delivery:
        first, last, delivery = records
        self._changes.append((first, last, int(state), delivery.delivery_count))
        if state is _AVAILABLE:
            return Delivery(state, delivery.delivery_count, delivery.first_acquired)
        return Delivery(state, delivery.delivery_count)

    @property
    def is_written(self) -> bool:
        """Whether the share coordinator has every change."""
        return not self._changes and self.written_start_offset == self.in_flight.start_offset

    def unwritten(self) -> StateUpdate:
        """The start offset as it is now, and the changes behind it."""
        start, ranges = self.in_flight.start_offset, self.in_flight.ranges
        complete = sum(each.size for each in ranges if each.delivery.state in FINISHED)
        batches = [
            (max(first, start), last, state, count)
            for first, last, state, count in self._changes
            if last >= start
        ]
        return StateUpdate(start, min(complete, _MAX_INT32), batches, len(self._changes))

    def written(self, update: StateUpdate) -> None:
        """The share coordinator has stored what `unwritten` has returned last."""
        self.written_start_offset = update.start_offset
        del self._changes[: update.change_count]


def _lock(member_id: str, ends_ms: int, acquired: list[Acquired], records: RecordRange) -> Delivery:
    first, last, delivery = records
    if delivery.state is not _AVAILABLE:
        return delivery
    count = delivery.delivery_count + 1
    acquired.append((first, last, count))
    offsets = delivery.first_acquired or range(first, last + 1)
    return Delivery(_ACQUIRED, count, offsets, member_id, ends_ms)


def _late_attempt_size(delivery: Delivery, limit: int) -> int:
    """How many records at most go out together, and without others; 0 for an early attempt.

    From half the limit on each attempt halves them, and the last has one: so a record that makes
    its worker fail takes no neighbour along.
    """
    count, threshold = delivery.delivery_count, max(2, (limit + 1) // 2)
    if count < threshold:
        return 0
    if count >= limit - 1:
        return 1
    offsets = delivery.first_acquired
    return max(1, (offsets.stop - offsets.start) >> (count - threshold + 1))


def _last_to_acquire(
    available: RecordRange, wanted: int, late_size: int, demand: Demand, batches: Batches
) -> int:
    """How far a range is taken; below its first offset if the batches end before it."""
    first, last, delivery = available
    if late_size:
        last = min(last, first + late_size - 1)
    if demand.is_record_limit:
        last = min(last, first + wanted - 1)
    reach = last if delivery.first_acquired else min(last, first + wanted - 1)
    return min(last, batches.end_of_batch(reach))
