"""Reads a request header (API key, version, correlation id, client id, tags) from a frame."""

from struct import Struct

from minikafka.protocol.errors import ProtocolError
from minikafka.protocol.framing import MAX_HEADER_TAGS
from minikafka.protocol.primitives import uvarint

FIXED_BYTES = 10
"""The combined size in bytes of a request header's API key, version, correlation id and client id
length.
"""
unpack_fixed = Struct(">hhih").unpack_from


def read_client_id(frame: memoryview, size: int, header_version: int) -> tuple[str | None, int]:
    """Read the client id from a request header, and return it with the position at which the
    request body starts.

    `size` is the client id's length in bytes, or -1 if it is null. Raises `ProtocolError` if the
    header is malformed or extends beyond the request.
    """
    end = FIXED_BYTES + size
    if size == -1:
        client_id, end = None, FIXED_BYTES
    elif size < 0 or end > len(frame):
        raise ProtocolError(
            f"the request cannot contain the client id of {size} bytes that its header declares"
        )
    else:
        try:
            client_id = frame[FIXED_BYTES:end].tobytes().decode()
        except UnicodeDecodeError as error:
            raise ProtocolError("the client id is not UTF-8") from error
    if header_version < 2:
        return client_id, end
    return client_id, end + 1 if end < len(frame) and not frame[end] else _skip_tags(frame, end)


def _skip_tags(frame: memoryview, position: int) -> int:
    """Skip the tagged fields of a version 2 request header, and return the position after them.
    Kafka defines no tags for this header.
    """
    try:
        count, position = uvarint(frame, position + 1, frame[position])
        if count > MAX_HEADER_TAGS:
            raise ProtocolError(
                f"the request header has {count} tagged fields, but the limit is {MAX_HEADER_TAGS}"
            )
        for _ in range(count):
            _, position = uvarint(frame, position + 1, frame[position])
            size, position = uvarint(frame, position + 1, frame[position])
            position += size
    except IndexError:
        position = len(frame) + 1
    if position > len(frame):
        raise ProtocolError("the request ends within the tagged fields of its header")
    return position
