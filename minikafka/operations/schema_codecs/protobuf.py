"""Converts between Protobuf messages and Protobuf's standard JSON mapping.

The message classes are built from the file descriptors that the registry returns. Without usable
descriptors, messages are shown with field numbers instead of names, and cannot be written.
"""

import json
from base64 import b64decode
from collections.abc import Mapping, Sequence
from typing import Any, Final

from minikafka.operations.schema_codecs.documents import Document, Encoded
from minikafka.operations.schema_codecs.protobuf_input import from_json
from minikafka.operations.schema_codecs.protobuf_json import to_json
from minikafka.text.wording import some_of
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
    from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
    from google.protobuf.descriptor_pool import DescriptorPool
    from google.protobuf.empty_pb2 import Empty
    from google.protobuf.message import DecodeError, Message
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
        document = _document(self._class(name), encoded, payload, doubt)
        return document._replace(indexes=() if indexes == self._indexes[name] else indexes)

    def encode(self, document: Document) -> Encoded:
        kind = self._class(document.message)
        name, indexes = kind.DESCRIPTOR.full_name, document.indexes
        if name not in self._names.get(indexes, ()):
            indexes = self._indexes[name]
        return Encoded(from_json(kind, document.text), write_indexes(indexes))

    def example(self, message: str | None) -> object:
        return _example(self._class(message))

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
        files = {}
        for name, schema in (*compiled.references.items(), ("<root>", compiled.schema)):
            if not is_compiled(schema):
                raise ValueError("the registry does not return descriptors (format=serialized)")
            files[name] = FileDescriptorProto.FromString(b64decode(schema.text))
        self._pool = _pool_of(files)


class LocalProtobufFormat:
    """Converts one message type of a descriptor set. Its payloads have no message indexes."""

    def __init__(self, descriptor_set: bytes, message: str) -> None:
        self.messages: Sequence[str] = [message]
        try:
            files = FileDescriptorSet.FromString(descriptor_set).file
            pool = _pool_of({file.name: file for file in files})
        except (DecodeError, KeyError, RecursionError, TypeError, ValueError) as error:
            advice = "write one with `protoc --include_imports --descriptor_set_out=FILE`"
            raise ValueError(f"it is not a complete descriptor set ({error}); {advice}") from None
        try:
            self._class = GetMessageClass(pool.FindMessageTypeByName(message))
        except KeyError:
            names = [f"{f.package}.{m.name}".lstrip(".") for f in files for m in f.message_type]
            known = some_of(names[::-1]) if names else "none"
            raise ValueError(f"it has no message {message}; it has {known}") from None

    def decode(self, payload: bytes) -> Document:
        if payload.startswith(b"\0"):
            raise ValueError("no message starts with a zero byte, but a registry's schema id does")
        return _document(self._class, payload, payload, "")

    def encode(self, document: Document) -> Encoded:
        return Encoded(from_json(self._class, document.text))

    def example(self, message: str | None) -> object:
        return _example(self._class)


def _example(kind: type[Message]) -> object:
    """Return a message in which every field is present, but only the first member of each oneof.

    A message type is filled only where it first occurs, which keeps a recursive type finite.
    """
    filled: set[object] = set()

    def fill(message: Any) -> None:
        filled.add(message.DESCRIPTOR)
        for field in message.DESCRIPTOR.fields:
            oneof = field.containing_oneof
            if not field.has_presence or (oneof and message.WhichOneof(oneof.name)):
                continue
            if field.message_type is None:
                setattr(message, field.name, field.default_value)
            else:
                getattr(message, field.name).SetInParent()
                if field.message_type not in filled:
                    fill(getattr(message, field.name))

    fill(example := kind())
    return to_json(kind, example.SerializePartialToString())[0]


def _document(kind: type[Message], encoded: bytes, payload: bytes, doubt: str) -> Document:
    value, warnings, is_changed = to_json(kind, encoded)
    return Document(
        json.dumps(value, ensure_ascii=False),
        message=kind.DESCRIPTOR.full_name,
        warning="; ".join(filter(None, [doubt, *warnings]))[:_WARNING_CHARACTERS],
        original=payload if is_changed else b"",
    )


def _pool_of(files: Mapping[str, FileDescriptorProto]) -> Any:
    """Return a descriptor pool with the files, and with the built-in files that they import."""
    pool: Any = DescriptorPool()
    loaded = set()

    def add(name: str) -> None:
        if name not in loaded:
            loaded.add(name)
            file = files[name] if name in files else built_in_file(name)
            file.name = name
            for each in file.dependency:
                add(each)
            pool.AddSerializedFile(file.SerializeToString())

    for name in files:
        add(name)
    return pool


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
