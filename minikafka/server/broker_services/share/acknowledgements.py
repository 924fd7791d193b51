"""The record acknowledgements that share consumers send in ShareFetch and ShareAcknowledge."""

from __future__ import annotations

from enum import IntEnum
from itertools import groupby
from typing import TYPE_CHECKING, Protocol

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


class AcknowledgeType(IntEnum):
    """How a share consumer acknowledges a record.

    `GAP` marks an acquired offset that has no record. `RENEW` extends the acquisition lock
    (KIP-1222).
    """

    GAP = 0
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


class AcknowledgementBatch(Protocol):
    """The acknowledgement of an inclusive range of offsets.

    It has either one acknowledgement type for the whole range, or one type for each offset.
    """

    first_offset: int
    last_offset: int
    acknowledge_types: list[int]


def validate(batches: Sequence[AcknowledgementBatch], *, may_renew: bool) -> None:
    """Raise `INVALID_REQUEST` unless a share consumer's acknowledgement batches are in ascending
    order without overlap and have valid types.

    `may_renew` is the request's flag that allows `RENEW` acknowledgements.
    """
    highest_type = AcknowledgeType.RENEW if may_renew else AcknowledgeType.REJECT
    previous = -1
    for batch in batches:
        first, last, types = batch.first_offset, batch.last_offset, batch.acknowledge_types
        if (
            not previous < first <= last
            or len(types) not in (1, last - first + 1)
            or min(types) < 0
            or max(types) > highest_type
        ):
            raise KafkaError(ErrorCode.INVALID_REQUEST)
        previous = last


def runs(batch: AcknowledgementBatch, start_offset: int) -> Iterator[tuple[int, int, int]]:
    """Yield (first offset, last offset, type) for each range of offsets with the same
    acknowledgement type.

    Offsets below `start_offset` are skipped.
    """
    first, types = max(batch.first_offset, start_offset), batch.acknowledge_types
    if len(types) == 1:
        yield first, batch.last_offset, types[0]
        return
    for kind, run in groupby(types[first - batch.first_offset :]):
        size = len(list(run))
        yield first, first + size - 1, kind
        first += size
