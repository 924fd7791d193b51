"""Converts between Protobuf messages and Protobuf's standard JSON mapping.

The message classes are built from the file descriptors that the registry returns. Without usable
descriptors, messages are shown with field numbers instead of names, and cannot be written.
"""

from __future__ import annotations

import inspect
import json
from base64 import b64decode
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from minikafka_client.extras import requires_extra
from minikafka_client.schema_registry.message_indexes import (
    is_compiled,
    message_names,
    read_indexes,
    write_indexes,
)
from minikafka_client.schema_registry.protobuf_files import built_in_file
from minikafka_client.schema_registry.schemas import ResolvedSchema

with requires_extra("protobuf"):
    from google.protobuf import json_format
    from google.protobuf.descriptor_pb2 import FileDescriptorProto
    from google.protobuf.descriptor_pool import DescriptorPool
    from google.protobuf.empty_pb2 import Empty
    from google.protobuf.message import Message
    from google.protobuf.message_factory import GetMessageClass
    from google.protobuf.unknown_fields import UnknownFieldSet

# Protobuf 5.26 renamed this option.
_WITH_DEFAULTS: Final = (
    "including_default_value_fields"
    if "including_default_value_fields" in inspect.signature(json_format.MessageToDict).parameters
    else "always_print_fields_with_no_presence"
)


class ProtobufFormat:
    """Converts between JSON text and the Protobuf messages of one `.proto` file.

    `stored` is the file as it was registered. It determines the message indexes, by which a payload
    identifies its message type. `compiled` is the same file as a descriptor.
    """

    def __init__(self, stored: ResolvedSchema, compiled: ResolvedSchema) -> None:
        self._names = message_names(stored)
        self._indexes = {name: indexes for indexes, name in self._names.items()}
        self.messages: Sequence[str] = list(self._indexes)
        self._pool: Any = DescriptorPool()
        self._problem = ""
        try:
            self._load(compiled)
        except (TypeError, ValueError) as error:
            self._problem = f"the schema's message types are not available: {error}"

    def to_json(self, payload: bytes) -> str:
        encoded = read_indexes(payload)[1]
        if not self._problem:
            message = self._class(self.message_of(payload)).FromString(encoded)
            # The JSON mapping fails for an `Any` of a type that the schema does not import.
            with suppress(TypeError):
                return json.dumps(self._document(message), ensure_ascii=False)
        return json.dumps(_numbered_fields(encoded), ensure_ascii=False, default=_plain)

    def from_json(self, text: str, message: str | None) -> bytes:
        parsed = json_format.Parse(text, self._class(message)(), descriptor_pool=self._pool)
        return (
            write_indexes(self._indexes[parsed.DESCRIPTOR.full_name]) + parsed.SerializeToString()
        )

    def message_of(self, payload: bytes) -> str:
        indexes = read_indexes(payload)[0]
        if indexes not in self._names:
            raise ValueError(
                "the Protobuf schema has no message type for the record's message indexes "
                f"{list(indexes[:10])}"
            )
        return self._names[indexes]

    def example(self, message: str | None) -> object:
        return self._document(self._class(message)())

    def _document(self, message: Message) -> object:
        # Default values are included, so that a search finds an enum's first symbol or a zero.
        options: dict[str, Any] = {_WITH_DEFAULTS: True, "preserving_proto_field_name": True}
        return json_format.MessageToDict(message, descriptor_pool=self._pool, **options)

    def _class(self, message: str | None) -> type[Message]:
        if self._problem:
            raise ValueError(self._problem)
        name = message or next(iter(self.messages), "")
        if name not in self._indexes:
            raise ValueError(
                f"the schema has no message {name}; its messages are {', '.join(self.messages)}"
            )
        return GetMessageClass(self._pool.FindMessageTypeByName(name))

    def _load(self, compiled: ResolvedSchema) -> None:
        loaded: set[str] = set()
        for name, schema in (*compiled.references.items(), ("<root>", compiled.schema)):
            if not is_compiled(schema):
                raise ValueError("the registry does not return descriptors (format=serialized)")
            self._add(name, b64decode(schema.text), loaded)

    def _add(self, name: str, descriptor: bytes, loaded: set[str]) -> None:
        """Add a file descriptor to the descriptor pool, after adding any imports that are still
        missing.

        Those imports are standard files such as `google/protobuf/timestamp.proto`, which a schema
        can import without declaring a schema reference.
        """
        if name in loaded:
            return
        loaded.add(name)
        file = FileDescriptorProto.FromString(descriptor)
        file.name = name
        for each in file.dependency:
            self._add(each, built_in_file(each).SerializeToString(), loaded)
        self._pool.AddSerializedFile(file.SerializeToString())


def _numbered_fields(message: bytes) -> dict[int, object]:
    values: dict[int, list[object]] = {}
    fields: Any = UnknownFieldSet(Empty.FromString(message))
    for each in fields:
        values.setdefault(each.field_number, []).append(each.data)
    return {number: found if len(found) > 1 else found[0] for number, found in values.items()}


def _plain(value: object) -> str:
    if not isinstance(value, bytes):
        return str(value)
    text = value.decode(errors="surrogateescape")
    return text if text.isprintable() else value.hex(" ")
