"""What members of classic consumer groups say in the bytes of JoinGroup, and hear in SyncGroup.

The broker passes these bytes on unread, unless it has to know which offsets are in use, or takes
classic members into a consumer group of KIP-848.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from struct import Struct, error

from minikafka.protocol.codec import decoder, encode
from minikafka.protocol.errors import ProtocolError
from minikafka.protocol.messages.consumer_protocol_assignment import (
    ConsumerProtocolAssignment,
    TopicPartition,
)
from minikafka.protocol.messages.consumer_protocol_subscription import (
    ConsumerProtocolSubscription,
)

_VERSION = Struct(">h")
_HIGHEST_KNOWN = 3


def read_subscription(metadata: bytes) -> ConsumerProtocolSubscription | None:
    """A member's subscription; None when it is not readable."""
    try:
        known = _version(metadata)
        if known < 0:
            return None
        subscription, _ = decoder(ConsumerProtocolSubscription, known)(metadata, 2)
    except (error, ProtocolError):
        return None
    return subscription


def _version(data: bytes) -> int:
    version: int = _VERSION.unpack_from(data)[0]
    return min(version, _HIGHEST_KNOWN)


def subscribed_topics(metadatas: Iterable[bytes]) -> frozenset[str] | None:
    """The topics of all subscriptions; None when one of them is not readable."""
    topics: set[str] = set()
    for metadata in metadatas:
        subscription = read_subscription(metadata)
        if subscription is None:
            return None
        topics.update(subscription.topics)
    return frozenset(topics)


def read_assignment(assignment: bytes) -> dict[str, list[int]]:
    """Partitions by topic; none when there are no bytes, or none that can be read: who gets such an
    assignment cannot consume by it."""
    try:
        known = _version(assignment)
        if known < 0:
            return {}
        decoded, _ = decoder(ConsumerProtocolAssignment, known)(assignment, 2)
    except (error, ProtocolError):
        return {}
    return {each.topic: each.partitions for each in decoded.assigned_partitions}


def write_assignment(partitions: Mapping[str, Iterable[int]], metadata: bytes) -> bytes:
    """The bytes of an assignment, in the version of the member's own `metadata`."""
    version = _version(metadata)
    assigned = [
        TopicPartition(topic=topic, partitions=sorted(indexes))
        for topic, indexes in partitions.items()
    ]
    message = ConsumerProtocolAssignment(assigned_partitions=assigned)
    return _VERSION.pack(version) + encode(message, version)
