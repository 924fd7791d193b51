"""Encodes and decodes the subscriptions and assignments inside JoinGroup and SyncGroup.

The broker normally treats these as opaque bytes. It decodes them only to find out which offsets are
in use and to support classic members in a KIP-848 consumer group.
"""

from collections.abc import Iterable, Mapping
from struct import Struct, error

from minikafka.protocol.codec import encode, limited_decoder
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
_EMPTY_LIST = bytes(4)
_MAX_ELEMENTS = 200_000
"""A subscription or an assignment with more topics and partitions is treated as malformed."""


def read_subscription(metadata: bytes) -> ConsumerProtocolSubscription | None:
    """Decode the consumer subscription in a member's JoinGroup metadata. Return None if it is
    malformed.
    """
    try:
        known = _version(metadata)
        return None if known < 0 else _decode_subscription(metadata, known)
    except error, ProtocolError:
        return None


def read_subscriptions(metadatas: Iterable[bytes]) -> list[ConsumerProtocolSubscription]:
    """Decode the subscriptions of a group's members, with their topics sorted and distinct. The
    result is empty if any subscription is malformed.

    Members usually differ only in what follows their list of topics, so they share one list.
    """
    subscriptions: list[ConsumerProtocolSubscription] = []
    last_list = b""
    for metadata in metadatas:
        is_repeated = bool(last_list) and metadata.startswith(last_list, 2)
        shortened = metadata
        if is_repeated:
            shortened = metadata[:2] + _EMPTY_LIST + metadata[2 + len(last_list) :]
        if (subscription := read_subscription(shortened)) is None:
            return []
        if is_repeated:
            subscription.topics = subscriptions[-1].topics
        else:
            last_list = _encoded_topics(metadata, subscription.topics)
            subscription.topics = sorted(dict.fromkeys(subscription.topics))
        subscriptions.append(subscription)
    return subscriptions


def _encoded_topics(metadata: bytes, topics: list[str]) -> bytes:
    """Return the part of an encoded subscription that lists `topics`."""
    return metadata[2 : 2 + len(_EMPTY_LIST) + 2 * len(topics) + len("".join(topics).encode())]


def _decode_subscription(metadata: bytes, version: int) -> ConsumerProtocolSubscription:
    return limited_decoder(ConsumerProtocolSubscription, version, _MAX_ELEMENTS)(metadata, 2)[0]


def _version(data: bytes) -> int:
    version: int = _VERSION.unpack_from(data)[0]
    return min(version, _HIGHEST_KNOWN)


def subscribed_topics(metadatas: Iterable[bytes]) -> frozenset[str] | None:
    """Return all topics that the given encoded consumer subscriptions name, or None if any
    subscription is malformed or if their differing lists together have too many topics.

    Like Kafka, this reads only the fields of version 0, whichever version a subscription declares.
    A client that omits the later fields therefore still works.
    """
    topics: set[str] = set()
    decoded_count, last_list = 0, b""
    for metadata in metadatas:
        if last_list and metadata.startswith(last_list, 2):
            continue  # Members usually differ only in what follows their list of topics.
        try:
            subscription = _decode_subscription(metadata, 0)
        except ProtocolError:
            return None
        decoded_count += len(subscription.topics)
        if decoded_count > _MAX_ELEMENTS:
            return None
        topics.update(subscription.topics)
        last_list = _encoded_topics(metadata, subscription.topics)
    return frozenset(topics)


def read_assignment(assignment: bytes) -> dict[str, list[int]]:
    """Decode a consumer's assignment from SyncGroup, and return its partitions by topic.

    An empty or malformed assignment has no partitions, because a consumer could not use it either.
    """
    decoded = decode_assignment(assignment)
    if decoded is None:
        return {}
    return {each.topic: each.partitions for each in decoded.assigned_partitions}


def decode_assignment(assignment: bytes) -> ConsumerProtocolAssignment | None:
    """Decode a consumer's assignment from SyncGroup. Return None if it is empty or malformed."""
    try:
        known = _version(assignment)
        if known < 0:
            return None
        decoded, _ = limited_decoder(ConsumerProtocolAssignment, known, _MAX_ELEMENTS)(
            assignment, 2
        )
    except error, ProtocolError:
        return None
    return decoded


def write_assignment(partitions: Mapping[str, Iterable[int]], metadata: bytes) -> bytes:
    """Encode a consumer's partitions for a SyncGroup response, in the same format version as the
    encoded subscription `metadata`.
    """
    version = _version(metadata)
    assigned = [
        TopicPartition(topic=topic, partitions=sorted(indexes))
        for topic, indexes in partitions.items()
    ]
    message = ConsumerProtocolAssignment(assigned_partitions=assigned)
    return _VERSION.pack(version) + encode(message, version)
