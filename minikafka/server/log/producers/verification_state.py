"""The verification of a transaction that a producer begins in this partition (KIP-890)."""


class VerificationState:
    """From the question to the coordinator until the transaction's first batch, or its marker.

    The object itself is the guard: a batch is appended only with the one that is known by then, so
    that none slips in whose transaction has ended since the coordinator was asked.
    `supports_epoch_bump`: each transaction of this producer has an epoch of its own.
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
        """Another batch wants to be the first: no sequence above the lowest one may be."""
        if producer_epoch < self.producer_epoch:
            return
        if producer_epoch > self.producer_epoch or sequence < self.lowest_sequence:
            self.lowest_sequence = sequence
        self.producer_epoch = producer_epoch
        self.supports_epoch_bump = supports_epoch_bump

    def outlives(self, producer_epoch: int, *, is_marker: bool) -> bool:
        """Whether an appended batch of this epoch belongs to an earlier transaction.

        With transaction version 2 a marker carries the epoch of the *next* transaction, which the
        producer may begin while the marker is still on its way.
        """
        if is_marker and self.supports_epoch_bump:
            return producer_epoch <= self.producer_epoch
        return producer_epoch < self.producer_epoch
