"""Salvages a Protobuf message that the library rejects because of some of its fields."""

from collections.abc import Iterator
from itertools import count
from typing import Any, Final

from minikafka.records.varint import MalformedRecordError, read_varlong
from minikafka_client.extras import requires_extra

with requires_extra("protobuf"):
    from google.protobuf.message import DecodeError
    from google.protobuf.message_factory import GetMessageClass
    from google.protobuf.wrappers_pb2 import BytesValue

_MAX_DEPTH: Final = 16
_MAX_FIELDS: Final = 50_000
_VARINT, _FIXED64, _SIZED, _FIXED32 = 0, 1, 2, 5


def repaired(descriptor: Any, data: bytes, warnings: list[str]) -> bytes:
    """Return a message with its invalid UTF-8 replaced and without its malformed fields, and add a
    warning for each change. Raise an exception if the data cannot be divided into fields, or has
    too many fields to examine each of them.
    """
    return _repaired_message(descriptor, data, warnings, 0, count())


def _repaired_message(
    descriptor: Any, data: bytes, warnings: list[str], depth: int, seen: Iterator[int]
) -> bytes:
    kept, parse = [], GetMessageClass(descriptor).FromString
    for number, tag, size, content in list(_fields(data, seen)):
        try:
            parse(tag + size + content)
        except DecodeError, UnicodeDecodeError:
            if (field := descriptor.fields_by_number.get(number)) is None:
                raise
            try:
                content = _repaired_field(field, content, warnings, depth, seen)
            except DecodeError, ValueError:
                warnings.append(f"the field {field.full_name} is malformed and is left out")
                continue
            # After its one-byte tag, a BytesValue is the size followed by the content.
            kept.append(tag + (BytesValue(value=content).SerializeToString()[1:] or b"\0"))
        else:
            kept.append(tag + size + content)
    return b"".join(kept)


def _repaired_field(
    field: Any, content: bytes, warnings: list[str], depth: int, seen: Iterator[int]
) -> bytes:
    if field.type == field.TYPE_STRING:
        warnings.append(f"invalid UTF-8 in the field {field.full_name} is replaced")
        return content.decode(errors="replace").encode()
    if not field.message_type or depth == _MAX_DEPTH:
        raise ValueError("the field cannot be repaired")
    return _repaired_message(field.message_type, content, warnings, depth + 1, seen)


def _fields(data: bytes, seen: Iterator[int]) -> Iterator[tuple[int, bytes, bytes, bytes]]:
    """Yield each field's number, and the bytes of its tag, its size (if any) and its content.

    `seen` counts the fields of the whole record, at all depths.
    """
    end = 0
    while (start := end) < len(data):
        if next(seen) >= _MAX_FIELDS:
            raise OverflowError("the Protobuf message is corrupt and has too many fields to repair")
        tag, after_tag = _unsigned(data, start)
        body, wire_type = after_tag, tag & 7
        if wire_type == _SIZED:
            size, body = _unsigned(data, after_tag)
            end = body + size
        elif wire_type == _VARINT:
            end = _unsigned(data, body)[1]
        else:
            end = body + (8 if wire_type == _FIXED64 else 4)
        if end > len(data) or wire_type not in (_VARINT, _FIXED64, _SIZED, _FIXED32):
            raise ValueError("the Protobuf message is truncated or corrupt")
        yield tag >> 3, data[start:after_tag], data[after_tag:body], data[body:end]


def _unsigned(data: bytes, position: int) -> tuple[int, int]:
    """Read a varint without Kafka's zigzag encoding. Return its value and the next position."""
    try:
        number, end = read_varlong(data, position)
    except IndexError, MalformedRecordError:
        raise ValueError("the Protobuf message is truncated or corrupt") from None
    return (number << 1) ^ (number >> 63), end
