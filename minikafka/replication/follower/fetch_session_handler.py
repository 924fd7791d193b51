"""The follower's side of a fetch session (KIP-227): what the next request to one leader names.

That is only what has changed since the last one: a new end of a log, which also acknowledges what
lies before it, a partition that is new, and one that is not fetched any more.
"""

from __future__ import annotations

from struct import Struct
from typing import TYPE_CHECKING

from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
)
from minikafka.replication.fetch_metadata import INITIAL_EPOCH, NO_SESSION, next_epoch

if TYPE_CHECKING:
    from collections.abc import Iterable
    from uuid import UUID

    from minikafka.protocol.messages.fetch import FetchResponse
    from minikafka.replication.follower.partition_fetch_state import (
        PartitionFetchState,
        PartitionKey,
    )

SINGLE_PARTITION_FETCH_SINCE = 15
"""From this version on, a replica's Fetch of one partition has the following layout."""
_SINGLE_PARTITION_FETCH = Struct(">iiibiiB16sBiiqiqi7siqB")
_ONE = 2  # a compact array of one element
_AFTER_PARTITION = b"\0\0\1\1\1\1\x0d"
"""No tags of partition and topic, nothing to forget, no rack, one tag of 13 bytes: the replica."""


class FetchSessionHandler:
    """The fetch session with one leader; `partitions` are those to be fetched in it."""

    __slots__ = ("_changed", "_epoch", "_in_session", "_session_id", "partitions")

    def __init__(self) -> None:
        self.partitions: dict[PartitionKey, PartitionFetchState] = {}
        self._changed: dict[PartitionKey, PartitionFetchState] = {}
        # What the leader's session holds; False for those that it has yet to forget.
        self._in_session: dict[PartitionKey, bool] = {}
        self._session_id = NO_SESSION
        self._epoch = INITIAL_EPOCH

    def add(self, fetch_state: PartitionFetchState) -> None:
        """Fetch a partition from where its log ends now."""
        self.partitions[fetch_state.key] = self._changed[fetch_state.key] = fetch_state

    def remove(self, key: PartitionKey) -> None:
        """Fetch a partition no more."""
        self.partitions.pop(key, None)
        self._changed.pop(key, None)
        if key in self._in_session:
            self._in_session[key] = False

    def reset(self) -> None:
        """The connection or the session is lost: the next request names every partition."""
        self._in_session = {}
        self._session_id = NO_SESSION
        self._epoch = INITIAL_EPOCH

    def fill(self, request: FetchRequest, max_bytes: int) -> None:
        """Name in `request`, which must be sent, what has changed since the last one.

        `max_bytes` is the limit for each partition that does not want more.
        """
        request.session_id = self._session_id
        request.session_epoch = self._epoch
        named = self.partitions if self._epoch == INITIAL_EPOCH else self._changed
        topics: dict[UUID, FetchTopic] = {}
        for key, fetch_state in named.items():
            self._in_session[key] = True
            position = fetch_state.requested = fetch_state.position()
            topic = topics.get(key[0])
            if topic is None:
                topic = topics[key[0]] = FetchTopic(topic_id=key[0], partitions=[])
            topic.partitions.append(
                FetchPartition(
                    partition=key[1],
                    current_leader_epoch=position.leader_epoch,
                    fetch_offset=position.fetch_offset,
                    last_fetched_epoch=position.last_fetched_epoch,
                    log_start_offset=position.log_start_offset,
                    partition_max_bytes=max(max_bytes, fetch_state.wanted_bytes),
                )
            )
        request.topics = list(topics.values())
        self._changed.clear()
        if len(self._in_session) > len(self.partitions):
            forgotten = [key for key, is_fetched in self._in_session.items() if not is_fetched]
            for key in forgotten:
                del self._in_session[key]
            request.forgotten_topics_data = _by_topic(forgotten)

    def single_partition_fetch(self, request: FetchRequest, max_bytes: int) -> bytes | None:
        """The request as `fill` would make it, if that names one partition of an open session.

        It must be sent. Else None, and nothing has happened.
        """
        changed, replica = self._changed, request.replica_state
        is_complete = len(self._in_session) == len(self.partitions)
        if self._epoch == INITIAL_EPOCH or len(changed) != 1 or not is_complete:
            return None
        (fetch_state,) = changed.values()
        if not self._in_session.get(fetch_state.key) or replica is None:
            return None
        changed.clear()
        position = fetch_state.requested = fetch_state.position()
        max_bytes = max(max_bytes, fetch_state.wanted_bytes)
        limits = request.max_wait_ms, request.min_bytes, request.max_bytes, request.isolation_level
        topic = _ONE, fetch_state.key[0].bytes, _ONE, fetch_state.key[1], *position, max_bytes
        tags = _AFTER_PARTITION, replica.replica_id, replica.replica_epoch, 0
        return _SINGLE_PARTITION_FETCH.pack(*limits, self._session_id, self._epoch, *topic, *tags)

    def handle_response(self, response: FetchResponse) -> None:
        """Go on in the session of this answer."""
        if response.error_code or response.session_id == NO_SESSION:
            # Without a session (the leader has no room for one) every request names everything.
            self.reset()
        else:
            self._session_id = response.session_id
            self._epoch = next_epoch(self._epoch)


def _by_topic(keys: Iterable[PartitionKey]) -> list[ForgottenTopic]:
    topics: dict[UUID, ForgottenTopic] = {}
    for topic_id, index in keys:
        topics.setdefault(topic_id, ForgottenTopic(topic_id=topic_id, partitions=[]))
        topics[topic_id].partitions.append(index)
    return list(topics.values())
