"""The text form of Kafka's UUIDs, and the values that stand for a missing leader, epoch or offset.

Kafka writes the ids of clusters, topics and directories as 22 characters of URL-safe base64.
"""

from base64 import urlsafe_b64encode
from uuid import UUID

from minikafka.text.base64url import decode_base64url

NO_LEADER = -1
NO_EPOCH = -1
NO_OFFSET = -1

_UUID_TEXT_LENGTH = 22


def uuid_text(value: UUID) -> str:
    """Format a UUID as Kafka does: 22 characters of URL-safe base64 without padding."""
    return urlsafe_b64encode(value.bytes, padded=False).decode()


def parse_uuid(text: str) -> UUID:
    """Parse exactly 22 characters of base64 as a UUID. Raises `ValueError` for any other text."""
    if len(text) != _UUID_TEXT_LENGTH:
        raise ValueError(f"{text!r} is not a valid id of {_UUID_TEXT_LENGTH} characters")
    return decode_uuid(text)


def decode_uuid(text: str) -> UUID:
    """Decode base64 with or without padding. Raises `ValueError` unless it holds 16 bytes."""
    return UUID(bytes=decode_base64url(text))
