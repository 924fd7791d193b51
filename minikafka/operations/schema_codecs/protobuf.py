"""Converts between Protobuf messages and Protobuf's standard JSON mapping.

The message classes are built from the file descriptors that the registry returns. Without usable
descriptors, messages are shown with field numbers instead of names, and cannot be written.
"""

from __future__ import annotations

import json
from base64 import b64decode
from collections.abc import Sequence
from typing import Any, Final

from minikafka.operations.schema_codecs.documents import Document, Encoded
from minikafka.operations.schema_codecs.protobuf_json import parse_into, to_json
from minikafka_client.extras import requires_extra
from minikafka_client.schema_registry.message_indexes import (
    choose_message,
    is_compiled,
    message_names,
    read_indexes,
    write_indexes,
)
from minikafka_client.schema_registry.protobuf_files import built_in_file
from minikafka_client.schema_registry.schemas import ResolvedSchema

with requires_extra("protobuf"):
    from google.protobuf.descriptor_pb2 import FileDescriptorProto
    from google.protobuf.descriptor_pool import DescriptorPool
    from google.protobuf.empty_pb2 import Empty
    from google.protobuf.message import Message
    from google.protobuf.message_factory import GetMessageClass
    from google.protobuf.unknown_fields import UnknownFieldSet

_WARNING_CHARACTERS: Final = 500


class ProtobufFormat:
    """Converts between JSON text and the Protobuf messages of one `.proto` file.

    `stored` is the file as it was registered. It determines the message indexes, by which a payload
    identifies its message type. `compiled` is the same file as a descriptor.
    """

    def __init__(self, stored: ResolvedSchema, compiled: ResolvedSchema) -> None:
        self._names = message_names(stored)
        self._indexes: dict[str, tuple[int, ...]] = {}
        for indexes, names in self._names.items():
            self._indexes.setdefault(names[0], indexes)
        self.messages: Sequence[str] = list(self._indexes)
        self._pool: Any = DescriptorPool()
        self._problem = ""
        try:
            self._load(compiled)
        except (TypeError, ValueError) as error:
            self._problem = f"the schema's message types are not available: {error}"

    def decode(self, payload: bytes) -> Document:
        indexes, encoded = read_indexes(payload)
        if indexes not in self._names:
            raise ValueError(
                "the Protobuf schema has no message type for the record's message indexes "
                f"{list(indexes[:10])}"
            )
        if self._problem:
            text = json.dumps(_numbered_fields(encoded), ensure_ascii=False, default=_plain)
            warning = f"fields are shown by number, because {self._problem}"
            return Document(text, message=self._names[indexes][0], warning=warning)
        name, doubt = choose_message(self._names[indexes], encoded, self._class)
        value, warnings, is_changed = to_json(self._class(name), encoded)
        return Document(
            json.dumps(value, ensure_ascii=False),
            message=name,
            indexes=() if indexes == self._indexes[name] else indexes,
            warning="; ".join(filter(None, [doubt, *warnings]))[:_WARNING_CHARACTERS],
            original=payload if is_changed else b"",
        )

    def encode(self, document: Document) -> Encoded:
        parse_into(message := self._class(document.message)(), document.text)
        name, indexes = message.DESCRIPTOR.full_name, document.indexes
        if name not in self._names.get(indexes, ()):
            indexes = self._indexes[name]
        return Encoded(message.SerializeToString(), write_indexes(indexes))

    def example(self, message: str | None) -> object:
        return to_json(self._class(message), b"")[0]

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
            self._add(name, FileDescriptorProto.FromString(b64decode(schema.text)), loaded)

    def _add(self, name: str, file: FileDescriptorProto, loaded: set[str]) -> None:
        """Add a file to the descriptor pool, after the built-in files that it imports."""
        if name in loaded:
            return
        loaded.add(name)
        file.name = name
        for each in file.dependency:
            self._add(each, built_in_file(each), loaded)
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
