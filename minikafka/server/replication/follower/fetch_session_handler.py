"""The follower side of a fetch session (KIP-227), which builds incremental Fetch requests.

Each request lists only the changes since the previous request: added partitions, removed
partitions, and new log end offsets. A new log end offset also acknowledges all earlier records to
the leader.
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
from minikafka.server.replication.fetch.fetch_metadata import INITIAL_EPOCH, NO_SESSION, next_epoch

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.protocol.messages.fetch import FetchResponse
    from minikafka.server.replication.follower.partition_fetch_state import (
        PartitionFetchState,
        PartitionKey,
    )


class FetchSessionHandler:
    """A follower's fetch session with one leader. `partitions` holds the partitions to fetch."""

    __slots__ = ("_changed", "_epoch", "_in_session", "_session_id", "partitions")

    def __init__(self) -> None:
        self.partitions: dict[PartitionKey, PartitionFetchState] = {}
        self._changed: dict[PartitionKey, PartitionFetchState] = {}
        # These are the partitions in the leader's session. False marks those to be removed from it.
        self._in_session: dict[PartitionKey, bool] = {}
        self._session_id = NO_SESSION
        self._epoch = INITIAL_EPOCH

    def add(self, fetch_state: PartitionFetchState) -> None:
        """Add a partition to the follower's fetch session or mark it as changed, so that the next
        Fetch request includes its log end offset.
        """
        self.partitions[fetch_state.key] = self._changed[fetch_state.key] = fetch_state

    def remove(self, key: PartitionKey) -> None:
        """Stop fetching a partition."""
        self.partitions.pop(key, None)
        self._changed.pop(key, None)
        if key in self._in_session:
            self._in_session[key] = False

    def reset(self) -> None:
        """Discard the session after it was lost, so that the next request lists all partitions."""
        self._in_session = {}
        self._session_id = NO_SESSION
        self._epoch = INITIAL_EPOCH

    def fill(self, request: FetchRequest, max_bytes: int) -> None:
        """Fill in a new Fetch request with the session id, the session epoch, and the partitions
        that were added, changed or removed.

        The first request of a session lists all partitions. The caller must send the request.
        `max_bytes` is the size limit per partition, unless a partition has its own `wanted_bytes`.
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
            # Assigning the fields is faster than passing keyword arguments.
            if topic is None:
                topic = topics[key[0]] = FetchTopic()
                topic.topic_id = partition.topic_id
                request.topics.append(topic)
            wanted = FetchPartition()
            wanted.partition = partition.index
            wanted.current_leader_epoch = fetch_state.leader_epoch
            wanted.fetch_offset = log.log_end_offset
            wanted.last_fetched_epoch = log.leader_epochs.latest
            wanted.log_start_offset = log.log_start_offset
            wanted.partition_max_bytes = fetch_state.wanted_bytes or max_bytes
            topic.partitions.append(wanted)
        self._changed.clear()
        if len(self._in_session) > len(self.partitions):
            forgotten = [key for key, is_fetched in self._in_session.items() if not is_fetched]
            for key in forgotten:
                del self._in_session[key]
            request.forgotten_topics_data = _by_topic(forgotten)

    def handle_response(self, response: FetchResponse) -> None:
        """Update the fetch session's id and epoch from the leader's response. If the response has
        an error or no session, discard the session.
        """
        if response.error_code or response.session_id == NO_SESSION:
            # Without a session, for example if the leader's cache is full, send a full request
            # next.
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
