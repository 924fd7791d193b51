"""A partition as identified in a request: a topic name or topic id (KIP-516), and an index."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.replication.partition import Partition


class RequestedPartition:
    """A partition named in a request. `partition` caches this broker's replica of it, or is None.

    If the cached replica has since been removed from the broker, it must be looked up again.
    """

    __slots__ = ("index", "partition", "topic", "topic_id")

    def __init__(self, topic: str, topic_id: UUID, index: int) -> None:
        self.topic = topic
        self.topic_id = topic_id
        self.index = index
        self.partition: Partition | None = None
