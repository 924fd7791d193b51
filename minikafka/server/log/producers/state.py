"""What a log knows of its producers: sequences, duplicates, open and aborted transactions.

An idempotent producer numbers its records; the log keeps, for each producer id, its epoch and its
last five batches. A batch that repeats one of them is answered with the old offset, the next one in
sequence is appended, anything else is refused (KIP-98). Transactional batches open a transaction
that a marker, a control batch, ends: `unstable_transactions`. The first of them needs the word of
the transaction coordinator: `verification_state`.

The state follows from the log alone. Leader and followers update it with every batch appended, and
a restart rebuilds it from a snapshot and the batch headers behind it. A snapshot has only the last
batch of each producer; those before it are looked for in the log when one seems to be sent again.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import CONTROL_BIT, TRANSACTIONAL_BIT, BatchHeader, next_sequence
from minikafka.records.control import EndTransactionMarker
from minikafka.server.log.producers.entry import NO_OFFSET, CachedBatch, ProducerState
from minikafka.server.log.producers.unstable_transactions import (
    CompletedTransaction,
    UnstableTransactions,
)
from minikafka.server.log.producers.verification_state import VerificationState

_WINDOW = 5
"""Batches kept of a producer: as many as clients may have in flight."""

_MAX_SEQUENCE = 2**31 - 1


class DuplicateBatch(NamedTuple):
    """The first copy of a batch that was sent again: where it lies, and its timestamp (ms)."""

    base_offset: int
    timestamp: int


class ProducerStates:
    """All producers of one partition, and its transactions. Offsets of updates ascend.

    `entries` maps producer id to state and may be read by describers. `earlier_batches`, where
    there is a log, finds what a producer sent before the first batch that is known of it, oldest
    first.
    """

    __slots__ = ("_verifications", "earlier_batches", "entries", "expiration_ms", "transactions")

    def __init__(self, expiration_ms: int) -> None:
        self.entries: dict[int, ProducerState] = {}
        self.earlier_batches: Callable[[ProducerState], list[CachedBatch]] = lambda entry: []
        self.transactions = UnstableTransactions()
        self.expiration_ms = expiration_ms
        self._verifications: dict[int, VerificationState] = {}

    def __len__(self) -> int:
        return len(self.entries)

    # -- what a leader asks before it appends -----------------------------------------------------

    def begin_verification(
        self, header: BatchHeader, *, supports_epoch_bump: bool, wall_ms: int
    ) -> VerificationState | None:
        """The `verification_guard` for a client's transactional batch."""
        return self.verification_guard(
            header.producer_id,
            header.producer_epoch,
            header.base_sequence,
            supports_epoch_bump=supports_epoch_bump,
            wall_ms=wall_ms,
        )

    def verification_guard(
        self,
        producer_id: int,
        epoch: int,
        sequence: int,
        *,
        supports_epoch_bump: bool,
        wall_ms: int,
    ) -> VerificationState | None:
        """What `check_guard` wants to see once the coordinator has agreed; None if the transaction
        is open here already.
        """
        if self.is_in_transaction(producer_id, epoch):
            return None
        state = self._verifications.get(producer_id)
        if state is None:
            state = self._verifications[producer_id] = VerificationState(
                epoch, sequence, supports_epoch_bump=supports_epoch_bump, wall_ms=wall_ms
            )
        else:
            state.update(epoch, sequence, supports_epoch_bump=supports_epoch_bump)
        return state

    def is_in_transaction(self, producer_id: int, epoch: int) -> bool:
        """Whether the producer has an open transaction here, in this epoch."""
        entry = self.entries.get(producer_id)
        return entry is not None and entry.epoch == epoch and entry.transaction_first_offset >= 0

    def check_guard(self, producer_id: int, epoch: int, guard: VerificationState | None) -> None:
        """Raises KafkaError 47, 48 if the transaction has ended since `verification_guard`."""
        if self.is_in_transaction(producer_id, epoch):
            return
        self.check_epoch(producer_id, epoch)
        if guard is None or self._verifications.get(producer_id) is not guard:
            raise KafkaError(
                ErrorCode.INVALID_TXN_STATE, "Record was not part of an ongoing transaction"
            )

    def check_transaction(self, header: BatchHeader, verified: VerificationState | None) -> None:
        """Judge a transactional batch by its transaction.

        `verified` is what `begin_verification` gave before the coordinator agreed.
        Raises KafkaError 47, 48 when the transaction is not known to be open, 45 when others should
        come before.
        """
        producer = header.producer_id, header.producer_epoch
        self.check_guard(*producer, verified)
        if verified is None or self.is_in_transaction(*producer):
            return
        sequence = header.base_sequence
        is_new = verified.supports_epoch_bump and header.producer_id not in self.entries
        if sequence > (0 if is_new else verified.lowest_sequence):
            raise KafkaError(
                ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
                f"producer {header.producer_id} begins a transaction with sequence {sequence}",
            )

    def check(self, header: BatchHeader) -> DuplicateBatch | None:
        """Judge a client's batch: None = append it, a duplicate = answer with the first copy.

        Raises KafkaError 47 for an older epoch, 45 for a sequence that is not the next, 48 for a
        plain batch of a producer whose transaction is open. An unknown producer id may start with
        any sequence: its past may have been deleted.
        """
        entry = self.entries.get(header.producer_id)
        if entry is None:
            return None
        epoch = header.producer_epoch
        first_sequence = header.base_sequence
        if epoch == entry.epoch:
            if not follows(entry.last_sequence, first_sequence):
                duplicate = _find_duplicate(entry.batches, first_sequence, header.last_sequence)
                if duplicate is None and entry.may_have_earlier_batches:
                    entry.may_have_earlier_batches = False
                    entry.batches[:0] = self.earlier_batches(entry)
                    del entry.batches[:-_WINDOW]
                    duplicate = _find_duplicate(entry.batches, first_sequence, header.last_sequence)
                if duplicate is not None:
                    return DuplicateBatch(duplicate.first_offset, duplicate.timestamp)
                if epoch >= 0:
                    raise _out_of_order(entry, first_sequence)
        elif epoch < entry.epoch:
            raise KafkaError(
                ErrorCode.INVALID_PRODUCER_EPOCH,
                f"producer {entry.producer_id} has epoch {entry.epoch}, the batch has {epoch}",
            )
        elif first_sequence != 0 and entry.epoch >= 0:
            raise _out_of_order(entry, first_sequence)
        if entry.transaction_first_offset >= 0 and not header.attributes & TRANSACTIONAL_BIT:
            raise KafkaError(
                ErrorCode.INVALID_TXN_STATE,
                f"producer {entry.producer_id} has an open transaction, the batch is outside it",
            )
        return None

    def check_epoch(self, producer_id: int, epoch: int) -> None:
        """Judge the epoch alone, for what brokers write. Raises KafkaError 47 for an older one."""
        entry = self.entries.get(producer_id)
        if entry is not None and epoch < entry.epoch:
            raise KafkaError(ErrorCode.INVALID_PRODUCER_EPOCH)

    def check_marker(
        self, producer_id: int, epoch: int, coordinator_epoch: int, transaction_version: int = 0
    ) -> None:
        """Judge a transaction coordinator's marker.

        Raises KafkaError 47 for an older producer epoch, and from transaction version 2 on for that
        of the open transaction, whose marker has the next one; 52 for an older coordinator.
        """
        if epoch < 0:
            raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
        entry = self.entries.get(producer_id)
        if entry is None:
            return
        is_open = entry.transaction_first_offset >= 0
        if epoch < entry.epoch or (transaction_version >= 2 and is_open and epoch == entry.epoch):
            raise KafkaError(ErrorCode.INVALID_PRODUCER_EPOCH)
        if coordinator_epoch < entry.coordinator_epoch:
            raise KafkaError(ErrorCode.TRANSACTION_COORDINATOR_FENCED)

    # -- what every append does -------------------------------------------------------------------

    def update(
        self, header: BatchHeader, base_offset: int, marker: EndTransactionMarker | None = None
    ) -> CompletedTransaction | None:
        """Take in a batch appended at `base_offset`; the transaction it ended, if it did.

        `marker` is the content of a control batch; without it (cleaned away, or no end marker) a
        control batch changes nothing.
        """
        producer_id = header.producer_id
        if producer_id < 0:
            return None
        attributes = header.attributes
        if self._verifications and attributes & TRANSACTIONAL_BIT:
            self._end_verification(header)
        if attributes & CONTROL_BIT:
            return None if marker is None else self._end(header, base_offset, marker)
        entry = self.entries.get(producer_id)
        if entry is None:
            entry = self.entries[producer_id] = ProducerState(producer_id, header.producer_epoch)
        elif header.producer_epoch != entry.epoch:
            entry.enter_epoch(header.producer_epoch)
        delta = header.last_offset_delta
        timestamp = header.max_timestamp
        first_sequence = header.base_sequence
        if first_sequence >= 0:
            batches = entry.batches
            if len(batches) == _WINDOW:
                del batches[0]
            last_sequence = next_sequence(first_sequence, delta)
            batches.append(
                CachedBatch(first_sequence, last_sequence, base_offset + delta, delta, timestamp)
            )
        entry.last_timestamp = timestamp
        if attributes & TRANSACTIONAL_BIT and entry.transaction_first_offset < 0:
            entry.transaction_first_offset = base_offset
            self.transactions.begin(base_offset, producer_id)
        return None

    def _end_verification(self, header: BatchHeader) -> None:
        state = self._verifications.get(header.producer_id)
        is_marker = bool(header.attributes & CONTROL_BIT)
        if state is not None and not state.outlives(header.producer_epoch, is_marker=is_marker):
            del self._verifications[header.producer_id]

    def _end(
        self, header: BatchHeader, offset: int, marker: EndTransactionMarker
    ) -> CompletedTransaction | None:
        """Append of an end marker: the epoch it carries, and the end of what was open."""
        producer_id = header.producer_id
        entry = self.entries.get(producer_id)
        if entry is None:
            entry = self.entries[producer_id] = ProducerState(producer_id, header.producer_epoch)
        entry.enter_epoch(header.producer_epoch)
        entry.coordinator_epoch = marker.coordinator_epoch
        entry.last_timestamp = header.max_timestamp
        first_offset = entry.transaction_first_offset
        if first_offset < 0:
            return None
        entry.transaction_first_offset = NO_OFFSET
        completed = CompletedTransaction(producer_id, first_offset, offset, not marker.committed)
        self.transactions.end(completed)
        return completed

    # -- the life of the state --------------------------------------------------------------------

    def is_expired(self, entry: ProducerState, wall_ms: int) -> bool:
        """Whether a producer may be forgotten: silent for long and not inside a transaction."""
        return (
            entry.transaction_first_offset < 0
            and wall_ms - entry.last_timestamp >= self.expiration_ms
        )

    def expire(self, wall_ms: int) -> int:
        """Forget expired producers; returns how many."""
        gone = [
            producer_id
            for producer_id, entry in self.entries.items()
            if self.is_expired(entry, wall_ms)
        ]
        for producer_id in gone:
            del self.entries[producer_id]
        for producer_id, state in list(self._verifications.items()):
            if wall_ms - state.wall_ms >= self.expiration_ms:
                del self._verifications[producer_id]
        return len(gone)

    def load(self, entries: Iterable[ProducerState], wall_ms: int) -> None:
        """Start from a snapshot's entries; expired ones are left behind."""
        self.clear()
        for entry in entries:
            if not self.is_expired(entry, wall_ms):
                self.entries[entry.producer_id] = entry
        started = [e for e in self.entries.values() if e.transaction_first_offset >= 0]
        for entry in sorted(started, key=lambda e: e.transaction_first_offset):
            self.transactions.begin(entry.transaction_first_offset, entry.producer_id)

    def clear(self) -> None:
        """Forget everything."""
        self.entries.clear()
        self.transactions.clear()
        self._verifications.clear()


def follows(last_sequence: int, first_sequence: int) -> bool:
    """Whether a batch starting with `first_sequence` is the next; 2^31-1 is followed by 0."""
    return first_sequence == last_sequence + 1 or (
        first_sequence == 0 and last_sequence == _MAX_SEQUENCE
    )


def _find_duplicate(
    batches: list[CachedBatch], first_sequence: int, last_sequence: int
) -> CachedBatch | None:
    for cached in batches:
        if cached.first_sequence == first_sequence and cached.last_sequence == last_sequence:
            return cached
    return None


def _out_of_order(entry: ProducerState, sequence: int) -> KafkaError:
    return KafkaError(
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        f"producer {entry.producer_id} epoch {entry.epoch}: sequence {sequence} came after"
        f" {entry.last_sequence}",
    )
