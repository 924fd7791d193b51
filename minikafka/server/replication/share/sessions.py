"""Share sessions (KIP-932): one for each member of a share group that fetches from this broker.

A session knows the member's partitions, and counts its ShareFetch and ShareAcknowledge requests by
one epoch. It lasts as long as the connection that has opened it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.fetch_metadata import FINAL_EPOCH, INITIAL_EPOCH, next_epoch

if TYPE_CHECKING:
    from uuid import UUID

TopicIdPartition = tuple["UUID", int]

_LOOK_AT_ALL_MS: Final = 1000


class ShareSession:
    """`partitions` has, for each that it names, the share partition that was found, or None.

    Only `candidates` may have something to tell, the first of them first. `unanswered` have been in
    no response yet. `waiting` is its fetch in the purgatory.
    """

    __slots__ = (
        "_looked_at_all_ms",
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
        self.waiting: Any = None
        self._looked_at_all_ms = 0

    def add(self, place: TopicIdPartition) -> None:
        """Fetch from this partition too."""
        if place not in self.partitions:
            self.partitions[place] = self.candidates[place] = self.unanswered[place] = None

    def remove(self, place: TopicIdPartition) -> Any:
        """Fetch from it no more; returns its share partition, if it has one."""
        self.candidates.pop(place, None)
        self.unanswered.pop(place, None)
        return self.partitions.pop(place, None)

    def changed(self, place: TopicIdPartition) -> None:
        """There may be something to acquire."""
        if place in self.partitions:
            self.candidates[place] = None

    def move_to_end(self, place: TopicIdPartition) -> None:
        """It has had its turn."""
        self.candidates[place] = self.candidates.pop(place, None)

    def look_at_all_if_due(self, now_ms: int) -> None:
        """Now and then also at quiet partitions: rights, or a group's offsets, may have changed."""
        if now_ms - self._looked_at_all_ms >= _LOOK_AT_ALL_MS:
            self._looked_at_all_ms = now_ms
            self.candidates.update(dict.fromkeys(self.partitions))


class ShareSessionCache:
    """Owns at most `capacity` sessions; none is ever evicted."""

    __slots__ = ("_capacity", "sessions")

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self.sessions: dict[tuple[str, str], ShareSession] = {}

    def add(self, session: ShareSession) -> ShareSession | None:
        """Returns the member's session before, which it replaces. Raises KafkaError 133."""
        key = session.group_id, session.member_id
        replaced = self.sessions.get(key)
        if replaced is None and len(self.sessions) >= self._capacity:
            raise KafkaError(ErrorCode.SHARE_SESSION_LIMIT_REACHED)
        self.sessions[key] = session
        return replaced

    def advance(self, group_id: str, member_id: str, epoch: int) -> ShareSession:
        """The session of a request, which uses its epoch up. Raises KafkaError 122, 123."""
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
        """It has ended."""
        del self.sessions[session.group_id, session.member_id]
