"""Keeps a producer's later batches from overtaking a first batch that it will send again.

A log accepts any sequence number from an unknown producer. If it stored a batch that was in flight
behind a refused first one, it would reject every retry of the first for good (KAFKA-15591).

Batches that are in flight together share a connection, so each connection remembers its own
refusals. The retry may go to another broker and never be seen here, so a refusal holds back only as
many batches as can have been in flight behind it. An error that the test kit injects is not
remembered.
"""

from collections.abc import Container

from minikafka.records.batch import BatchHeader

PARTITIONS_MAX = 1000
_FOLLOWERS_MAX = 4
"""An idempotent producer has at most five batches in flight for a partition."""


class RefusedFirstBatches:
    """The first batches that one connection has had refused with a retriable error.

    A `key` is any number that stands for a partition.
    """

    __slots__ = ("_refusals",)

    def __init__(self) -> None:
        # Each value has the producer's id and epoch, and the number of batches that were held back.
        self._refusals: dict[int, tuple[int, int, int]] = {}

    def __contains__(self, key: int) -> bool:
        return key in self._refusals

    def add(self, key: int, header: BatchHeader) -> None:
        """Remember the refusal of a first batch, if necessary in place of the oldest refusal."""
        refusals = self._refusals
        refusals.pop(key, None)
        if len(refusals) >= PARTITIONS_MAX:
            del refusals[next(iter(refusals))]
        refusals[key] = header.producer_id, header.producer_epoch, 0

    def holds_back(self, key: int, header: BatchHeader, known_producers: Container[int]) -> bool:
        """Return whether a batch would overtake the partition's refused one, and count it if so."""
        producer_id, epoch, count = self._refusals[key]
        if header.producer_id != producer_id:
            return False
        follows = header.producer_epoch == epoch and header.base_sequence > 0
        if follows and producer_id not in known_producers and count < _FOLLOWERS_MAX:
            self._refusals[key] = producer_id, epoch, count + 1
            return True
        del self._refusals[key]
        return False


def is_first_batch(header: BatchHeader) -> bool:
    """Return whether a batch begins the sequence of an idempotent producer.

    A transaction's first batch needs no record, because its verification keeps the order.
    """
    return header.producer_id >= 0 and header.base_sequence == 0 and not header.is_transactional
