"""Share sessions (KIP-932). Each share group member that fetches from this broker has one.

A session stores the member's partitions. Its ShareFetch and ShareAcknowledge requests share one
epoch counter. The session ends when the connection that opened it closes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, Protocol

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.delayed_operation import DelayedOperation
from minikafka.server.replication.fetch.fetch_metadata import FINAL_EPOCH, INITIAL_EPOCH, next_epoch

if TYPE_CHECKING:
    from uuid import UUID

TopicIdPartition = tuple["UUID", int]

_RECHECK_INTERVAL_MS: Final = 1000


class WaitingShareFetch(DelayedOperation, Protocol):
    """A ShareFetch request that is waiting in the purgatory."""

    def give_up(self) -> None:
        """Complete the waiting ShareFetch request now, without acquiring any more records."""
        ...


class ShareSession:
    """The state of one share group member's session on this broker.

    `partitions` maps each partition in the session to its share partition, or to None if that has
    not been looked up. `candidates` lists the partitions that may have records or an error to
    return, in the order in which they are checked. `unanswered` lists the partitions that have not
    appeared in a response yet. `waiting` is the session's ShareFetch request in the purgatory, if
    any.
    """

    __slots__ = (
        "_last_recheck_ms",
        "candidates",
        "connection",
        "epoch",
        "group_id",
        "is_closed",
        "member_id",
        "partitions",
        "unanswered",
        "waiting",
    )

    def __init__(self, group_id: str, member_id: str, connection: object) -> None:
        self.group_id = group_id
        self.member_id = member_id
        self.connection = connection
        self.epoch = next_epoch(INITIAL_EPOCH)
        self.is_closed = False
        self.partitions: dict[TopicIdPartition, Any] = {}
        self.candidates: dict[TopicIdPartition, None] = {}
        self.unanswered: dict[TopicIdPartition, None] = {}
        self.waiting: WaitingShareFetch | None = None
        self._last_recheck_ms = 0

    def add(self, partition: TopicIdPartition) -> None:
        if partition not in self.partitions:
            self.partitions[partition] = self.candidates[partition] = self.unanswered[partition] = (
                None
            )

    def remove(self, partition: TopicIdPartition) -> Any:
        """Remove a partition from the session, and return its share partition or None."""
        self.candidates.pop(partition, None)
        self.unanswered.pop(partition, None)
        return self.partitions.pop(partition, None)

    def changed(self, partition: TopicIdPartition) -> None:
        """Mark a partition to be checked by the next fetch, because it may have records to
        acquire.
        """
        if partition in self.partitions:
            self.candidates[partition] = None

    def move_to_end(self, partition: TopicIdPartition) -> None:
        """Move a partition to the end of the fetch order, so that the other partitions are served
        first.
        """
        self.candidates[partition] = self.candidates.pop(partition, None)

    def recheck_all_if_due(self, now_ms: int) -> None:
        """Make the next ShareFetch request check all partitions of the share session, if that was
        last done at least a second ago.

        This periodic check is needed because ACLs or the group's offsets may have changed.
        """
        if now_ms - self._last_recheck_ms >= _RECHECK_INTERVAL_MS:
            self._last_recheck_ms = now_ms
            self.candidates.update(dict.fromkeys(self.partitions))


class ShareSessionCache:
    """A broker's share sessions. It holds at most `capacity` sessions and never evicts any."""

    __slots__ = ("_capacity", "sessions")

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self.sessions: dict[tuple[str, str], ShareSession] = {}

    def add(self, session: ShareSession) -> ShareSession | None:
        """Add a share session, and return the member's previous session that it replaces, if any.

        Raises `SHARE_SESSION_LIMIT_REACHED` if the member has no previous session and the cache is
        full.
        """
        key = session.group_id, session.member_id
        replaced = self.sessions.get(key)
        if replaced is None and len(self.sessions) >= self._capacity:
            raise KafkaError(ErrorCode.SHARE_SESSION_LIMIT_REACHED)
        self.sessions[key] = session
        return replaced

    def advance(self, group_id: str, member_id: str, epoch: int) -> ShareSession:
        """Check the session epoch in a member's request, advance the epoch, and return the member's
        share session.

        Raises `SHARE_SESSION_NOT_FOUND` or `INVALID_SHARE_SESSION_EPOCH`.
        """
        if epoch == INITIAL_EPOCH:
            raise KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
        session = self.sessions.get((group_id, member_id))
        if session is None:
            raise KafkaError(ErrorCode.SHARE_SESSION_NOT_FOUND)
        if epoch not in (session.epoch, FINAL_EPOCH):
            raise KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
        session.epoch = next_epoch(session.epoch)
        return session

    def remove(self, session: ShareSession) -> None:
        del self.sessions[session.group_id, session.member_id]
