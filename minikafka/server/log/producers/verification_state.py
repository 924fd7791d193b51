"""Tracks a new transaction while the leader verifies it with the coordinator (KIP-890)."""


class VerificationState:
    """The state of a transaction that the leader is verifying with the transaction coordinator.

    The state lasts until the transaction's first batch or its marker is appended.

    The object itself serves as a guard. A batch is appended only if its guard is still the current
    one, which rejects batches whose transaction ended after the coordinator was asked.
    `supports_epoch_bump` is true if the producer uses a new epoch for each transaction.
    """

    __slots__ = ("lowest_sequence", "producer_epoch", "supports_epoch_bump", "wall_ms")

    def __init__(
        self, producer_epoch: int, sequence: int, *, supports_epoch_bump: bool, wall_ms: int
    ) -> None:
        self.producer_epoch = producer_epoch
        self.lowest_sequence = sequence
        self.supports_epoch_bump = supports_epoch_bump
        self.wall_ms = wall_ms

    def update(self, producer_epoch: int, sequence: int, *, supports_epoch_bump: bool) -> None:
        """Record that another batch of the producer is waiting for the coordinator to verify its
        transaction.

        Keep the lowest sequence number of the newest producer epoch. A batch with an older epoch is
        ignored.
        """
        if producer_epoch < self.producer_epoch:
            return
        if producer_epoch > self.producer_epoch or sequence < self.lowest_sequence:
            self.lowest_sequence = sequence
        self.producer_epoch = producer_epoch
        self.supports_epoch_bump = supports_epoch_bump

    def outlives(self, producer_epoch: int, *, is_marker: bool) -> bool:
        """Return whether a pending transaction verification stays valid after a batch with
        `producer_epoch` is appended.

        That is the case if the batch belongs to an earlier transaction. With transaction version 2,
        a marker carries the epoch of the next transaction, which the producer may start before the
        marker arrives.
        """
        if is_marker and self.supports_epoch_bump:
            return producer_epoch <= self.producer_epoch
        return producer_epoch < self.producer_epoch
