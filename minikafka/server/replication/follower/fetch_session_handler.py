"""The follower's side of a fetch session (KIP-227): what the next request to one leader names.

That is only what has changed since the last one: a new end of a log, which also acknowledges what
lies before it, a partition that is new, and one that is not fetched any more.
"""

from __future__ import annotations

from typing import TYPE_CHECKING
from uuid import UUID

from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
)
from minikafka.server.replication.fetch_metadata import INITIAL_EPOCH, NO_SESSION, next_epoch

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.protocol.messages.fetch import FetchResponse
    from minikafka.server.replication.follower.partition_fetch_state import (
        PartitionFetchState,
        PartitionKey,
    )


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
        topics: dict[int, FetchTopic] = {}
        for key, fetch_state in named.items():
            self._in_session[key] = True
            fetch_state.is_requested = True
            partition = fetch_state.partition
            log, topic = partition.log, topics.get(key[0])
            if topic is None:
                topic = topics[key[0]] = FetchTopic(topic_id=partition.topic_id, partitions=[])
            wanted = FetchPartition()  # filled in, which is faster than keywords
            wanted.partition = partition.index
            wanted.current_leader_epoch = fetch_state.leader_epoch
            wanted.fetch_offset = log.log_end_offset
            wanted.last_fetched_epoch = log.leader_epochs.latest
            wanted.log_start_offset = log.log_start_offset
            wanted.partition_max_bytes = max(max_bytes, fetch_state.wanted_bytes)
            topic.partitions.append(wanted)
        request.topics = list(topics.values())
        self._changed.clear()
        if len(self._in_session) > len(self.partitions):
            forgotten = [key for key, is_fetched in self._in_session.items() if not is_fetched]
            for key in forgotten:
                del self._in_session[key]
            request.forgotten_topics_data = _by_topic(forgotten)

    def handle_response(self, response: FetchResponse) -> None:
        """Go on in the session of this answer."""
        if response.error_code or response.session_id == NO_SESSION:
            # Without a session (the leader has no room for one) every request names everything.
            self.reset()
        else:
            self._session_id = response.session_id
            self._epoch = next_epoch(self._epoch)


def _by_topic(keys: Iterable[PartitionKey]) -> list[ForgottenTopic]:
    topics: dict[int, ForgottenTopic] = {}
    for topic_id, index in keys:
        topics.setdefault(topic_id, ForgottenTopic(topic_id=UUID(int=topic_id), partitions=[]))
        topics[topic_id].partitions.append(index)
    return list(topics.values())
