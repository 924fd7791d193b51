"""Serializers for strings, numbers, UUIDs and JSON, in the formats of Kafka's Java serializers."""

import json
from struct import Struct
from typing import Any, Final
from uuid import UUID

from minikafka_client.serialization.interfaces import Deserializer, SerializationContext, Serializer
from minikafka_client.serialization.routing import (
    DeserializerByTopic,
    SerializerByTopic,
    SerializerByType,
)

__all__ = [
    "Deserializer",
    "DeserializerByTopic",
    "SerializationContext",
    "Serializer",
    "SerializerByTopic",
    "SerializerByType",
    "deserialize_float",
    "deserialize_int",
    "deserialize_json",
    "deserialize_str",
    "deserialize_uuid",
    "serialize_float",
    "serialize_int",
    "serialize_int32",
    "serialize_json",
    "serialize_str",
    "serialize_uuid",
]

_DOUBLE: Final = Struct(">d")
_FLOAT: Final = Struct(">f")
# NaN and Infinity are not valid JSON, and consumers in other languages would reject them.
_JSON: Final = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def serialize_str(text: str) -> bytes:
    """Encode `text` as UTF-8, like Java's StringSerializer. Raise TypeError for other types."""
    return str.encode(text)


def deserialize_str(data: bytes) -> str:
    """Decode `data` as UTF-8. Raise ValueError if it is not valid UTF-8."""
    return data.decode()


def serialize_int(number: int) -> bytes:
    """Encode `number` as a signed big-endian 64-bit integer, like Java's LongSerializer.

    Raise OverflowError if the number does not fit.
    """
    return int.to_bytes(number, 8, signed=True)


def serialize_int32(number: int) -> bytes:
    """Encode `number` as a signed big-endian 32-bit integer, like Java's IntegerSerializer.

    Raise OverflowError if the number does not fit.
    """
    return int.to_bytes(number, 4, signed=True)


def deserialize_int(data: bytes) -> int:
    """Decode `data` as a Java Short, Integer or Long. Raise ValueError for any other length."""
    if len(data) not in (2, 4, 8):
        raise ValueError(f"an integer has 2, 4 or 8 bytes, not {len(data)}")
    return int.from_bytes(data, signed=True)


def serialize_float(number: float) -> bytes:
    """Encode `number` as a big-endian IEEE 754 double, like Java's DoubleSerializer."""
    return _DOUBLE.pack(number)


def deserialize_float(data: bytes) -> float:
    """Decode `data` as a Java Float or Double. Raise ValueError for any other length."""
    if len(data) not in (4, 8):
        raise ValueError(f"a float has 4 or 8 bytes, not {len(data)}")
    number: float = (_DOUBLE if len(data) == 8 else _FLOAT).unpack(data)[0]
    return number


def serialize_uuid(uuid: UUID) -> bytes:
    """Encode `uuid` in its 36-character text form, like Java's UUIDSerializer.

    Raise TypeError if the argument is not a UUID.
    """
    if not isinstance(uuid, UUID):
        raise TypeError(f"expected a UUID, not {type(uuid).__name__}")
    return str(uuid).encode()


def deserialize_uuid(data: bytes) -> UUID:
    """Decode `data` as a UUID in text form. Raise ValueError if it is malformed."""
    return UUID(data.decode())


def serialize_json(document: Any) -> bytes:
    """Encode `document` as compact JSON in UTF-8.

    Raise TypeError for an object that JSON cannot represent, and ValueError for NaN or infinity.
    """
    return _JSON.encode(document).encode()


def deserialize_json(data: bytes) -> Any:
    """Parse `data` as JSON. Raise ValueError if it is malformed."""
    return json.loads(data)
