"""The stored state of a share partition, and how a leader's changes are merged into it."""

from __future__ import annotations

from dataclasses import dataclass
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from minikafka.protocol.json_form import uuid_of, uuid_text

if TYPE_CHECKING:
    from collections.abc import Iterable
    from uuid import UUID

UNKNOWN: Final = -1
"""A start offset or count that was never written; in an update, one that stays as it is."""


class SharePartitionKey(NamedTuple):
    """One partition as one share group consumes it."""

    group_id: str
    topic_id: UUID
    partition: int

    @property
    def coordinator_key(self) -> str:
        """What FindCoordinator asks for, and what is hashed: `group:topic id:partition`."""
        return f"{self.group_id}:{uuid_text(self.topic_id)}:{self.partition}"

    @classmethod
    def parse(cls, coordinator_key: str) -> SharePartitionKey:
        """The key of such a text; a group's name may have colons. Raises ValueError."""
        group_id, topic_id, partition = coordinator_key.rsplit(":", 2)
        if not group_id.strip():
            raise ValueError("the group id is empty")
        return cls(group_id, uuid_of(topic_id), int(partition))


class StateBatch(NamedTuple):
    """Neighbouring offsets, both ends included, that have fared alike."""

    first_offset: int
    last_offset: int
    delivery_state: int
    """0 available, 2 acknowledged, 4 archived."""
    delivery_count: int


@dataclass(frozen=True, slots=True)
class ShareState:
    """All below `start_offset` is finished; `batches` are sorted, apart, and not below it.

    `delivery_complete_count` counts the finished offsets from `start_offset` on (KIP-1226).
    `update_count` updates have followed the snapshot, which is at `snapshot_offset` of the log.
    """

    snapshot_epoch: int
    state_epoch: int
    leader_epoch: int
    start_offset: int
    delivery_complete_count: int
    created_ms: int
    written_ms: int
    batches: tuple[StateBatch, ...] = ()
    snapshot_offset: int = UNKNOWN
    update_count: int = 0


def state_batches(structs: Iterable[Any]) -> list[StateBatch]:
    """Those of a request, response or record: each has a class of its own for them."""
    return [
        StateBatch(each.first_offset, each.last_offset, each.delivery_state, each.delivery_count)
        for each in structs
    ]


def combine(batches: Iterable[StateBatch], start_offset: int) -> tuple[StateBatch, ...]:
    """The batches in order, cut at `start_offset`, with equal neighbours joined.

    Where they overlap the higher delivery count wins, then the higher state. So neither the order
    of writes nor a repeated one matters.
    """
    ahead = sorted(batches, reverse=True)
    covering: list[tuple[int, int, int]] = []  # a heap, the winner first
    combined: list[StateBatch] = []
    offset = start_offset
    while ahead or covering:
        if not covering:
            offset = max(offset, ahead[-1].first_offset)
        while ahead and ahead[-1].first_offset <= offset:
            _, last, state, count = ahead.pop()
            heappush(covering, (-count, -state, last))
        count, state, last = -covering[0][0], -covering[0][1], covering[0][2]
        if last < offset:
            heappop(covering)
            continue
        if ahead:
            last = min(last, ahead[-1].first_offset - 1)
        if combined and combined[-1][1:] == (offset - 1, state, count):
            offset = combined.pop().first_offset
        combined.append(StateBatch(offset, last, state, count))
        offset = last + 1
    return tuple(combined)
