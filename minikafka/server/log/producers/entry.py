"""What a log knows of one producer: its epoch, its last batches, its open transaction."""

from dataclasses import dataclass

NO_SEQUENCE = -1
NO_OFFSET = -1
NO_COORDINATOR_EPOCH = -1


@dataclass(slots=True)
class CachedBatch:
    """One of a producer's last batches."""

    first_sequence: int
    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp: int

    @property
    def first_offset(self) -> int:
        """Offset of its first record."""
        return self.last_offset - self.offset_delta


class ProducerState:
    """One producer id: `batches` oldest first, -1 where there is nothing yet.

    `last_timestamp` is that of the last batch or marker and decides about expiry.
    `transaction_first_offset` is where its open transaction began. `may_have_earlier_batches`: it
    comes from a snapshot, and the log may have batches before `batches`.
    """

    __slots__ = (
        "batches",
        "coordinator_epoch",
        "epoch",
        "last_timestamp",
        "may_have_earlier_batches",
        "producer_id",
        "transaction_first_offset",
    )

    def __init__(self, producer_id: int, epoch: int) -> None:
        self.producer_id = producer_id
        self.epoch = epoch
        self.batches: list[CachedBatch] = []
        self.coordinator_epoch = NO_COORDINATOR_EPOCH
        self.last_timestamp = -1
        self.transaction_first_offset = NO_OFFSET
        self.may_have_earlier_batches = False

    @property
    def last_sequence(self) -> int:
        """Sequence of the last record, -1 if this epoch has sent none."""
        return self.batches[-1].last_sequence if self.batches else NO_SEQUENCE

    @property
    def last_offset(self) -> int:
        """Offset of the last data record, -1 if this epoch has sent none."""
        return self.batches[-1].last_offset if self.batches else NO_OFFSET

    def enter_epoch(self, epoch: int) -> None:
        """Another epoch starts its sequences anew."""
        if epoch != self.epoch:
            self.epoch = epoch
            self.batches.clear()
            self.may_have_earlier_batches = False
