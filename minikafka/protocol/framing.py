"""Builds and parses the frames on a connection: an int32 size, a header and a body."""

from __future__ import annotations

from struct import Struct as Layout
from struct import error as LayoutError

from minikafka.protocol.apis import ApiKey, request_header_version
from minikafka.protocol.codec import encode, limited_decoder
from minikafka.protocol.errors import MalformedMessage, UnsupportedVersion
from minikafka.protocol.headers import RequestHeader
from minikafka.protocol.types import Buffer

MAX_HEADER_TAGS = 64
"""The maximum number of tagged fields in a request header. Kafka defines none."""
_MAX_HEADER_ELEMENTS = MAX_HEADER_TAGS + 128  # The longest client id counts as 128 elements.

_key_and_version = Layout(">hh")
_size = Layout(">i")
_header_0 = Layout(">i")
_header_1 = Layout(">ix")  # The pad byte is an empty section of tagged fields.


def split_request(frame: Buffer) -> tuple[RequestHeader, int]:
    """Decode the header of a request, and return the header and the position at which the body
    starts.

    `frame` must not include the size prefix. The header's format depends on the API, so an unknown
    API key raises UnsupportedVersion. An unknown version of a known API is accepted, because the
    broker must answer ApiVersions requests of any version.
    """
    try:
        key, version = _key_and_version.unpack_from(frame)
    except LayoutError as error:
        raise MalformedMessage(f"a request of {len(frame)} bytes has no header") from error
    try:
        header_version = request_header_version(key, version)
    except ValueError as error:
        raise UnsupportedVersion(f"unknown API key {key}") from error
    return limited_decoder(RequestHeader, header_version, _MAX_HEADER_ELEMENTS)(frame)


def response_header(correlation_id: int, header_version: int) -> bytes:
    """Encode a response header. Get `header_version` from `apis.response_header_version`."""
    return (_header_1 if header_version else _header_0).pack(correlation_id)


def frame_response(correlation_id: int, header_version: int, body: bytes) -> bytes:
    """Build a complete response frame, including the size and the header."""
    header = response_header(correlation_id, header_version)
    return _size.pack(len(header) + len(body)) + header + body


def frame_request(
    api_key: ApiKey, version: int, correlation_id: int, client_id: str | None, body: bytes
) -> bytes:
    """Build a complete request frame, including the size and the header."""
    header = RequestHeader(
        request_api_key=api_key,
        request_api_version=version,
        correlation_id=correlation_id,
        client_id=client_id,
    )
    head = encode(header, request_header_version(api_key, version))
    return _size.pack(len(head) + len(body)) + head + body
