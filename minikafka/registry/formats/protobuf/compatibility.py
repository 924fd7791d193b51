"""Decides whether a Protobuf schema can read what was written with another one.

Messages are matched by name and fields by number. Each message is compared once, so the work is
linear in the size of the schemas.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FeatureSet,
    FieldDescriptorProto,
    FileDescriptorProto,
)

from minikafka.registry.formats.protobuf.names import in_oneof, messages_in, scalar_name

_SAME_ENCODING: Final = (
    {"int32", "int64", "uint32", "uint64", "bool", "enum"},
    {"sint32", "sint64"},
    {"string", "bytes"},
    {"fixed32", "sfixed32"},
    {"fixed64", "sfixed64"},
)
_NEVER_PACKED: Final = frozenset({"string", "bytes", "message", "group", "map"})


class _Message(NamedTuple):
    descriptor: DescriptorProto
    file: FileDescriptorProto


class _Field(NamedTuple):
    """The attributes of a Protobuf field that affect compatibility.

    `kind` is the name of a scalar type, or one of `enum`, `message`, `group` and `map`.
    """

    name: str
    kind: str
    type_name: str
    label: str
    oneof: str | None


def differences(
    reader: Sequence[FileDescriptorProto], writer: Sequence[FileDescriptorProto]
) -> Iterator[str]:
    """Yield the reasons why the reader's Protobuf schema cannot read the writer's data.

    Each argument lists the descriptors of the imported files, followed by the schema's own
    descriptor.
    """
    if reader[-1].package != writer[-1].package:
        yield (
            f"PACKAGE_CHANGED: The reader's package is '{reader[-1].package}', "
            f"but the writer's is '{writer[-1].package}'."
        )
        return
    yield from _Comparison(reader, writer).differences()


class _Comparison:
    def __init__(
        self, reader: Sequence[FileDescriptorProto], writer: Sequence[FileDescriptorProto]
    ) -> None:
        self._reader, self._writer = _messages(reader), _messages(writer)
        self._reader_file, self._writer_file = reader[-1], writer[-1]
        self._pending: deque[tuple[str, str]] = deque()

    def differences(self) -> Iterator[str]:
        kept = dict(messages_in(self._reader_file))
        for name, message in messages_in(self._writer_file):
            if message.options.map_entry:
                continue
            if name in kept:
                self._pending.append((name, name))
            else:
                yield f"MESSAGE_REMOVED: The reader lacks the message {name[1:]}."
        seen = set()
        while self._pending:
            if (pair := self._pending.popleft()) not in seen:
                seen.add(pair)
                for kind, problem in self._message(*pair):
                    yield f"{kind}: {problem} (in {pair[0][1:]})."

    def _message(self, reader_name: str, writer_name: str) -> Iterator[tuple[str, str]]:
        reader, writer = _fields(reader_name, self._reader), _fields(writer_name, self._writer)
        for number, field in reader.items():
            if field.label == "required" and (
                number not in writer or writer[number].label != "required"
            ):
                yield "REQUIRED_FIELD_ADDED", f"Only the reader requires the field '{field.name}'"
            if number in writer:
                yield from self._field(number, field, writer[number])
        for number, field in writer.items():
            if field.label == "required" and number not in reader:
                yield (
                    "REQUIRED_FIELD_REMOVED",
                    f"The reader lacks the required field '{field.name}'",
                )
        yield from _oneof_differences(reader, writer)

    def _field(self, number: int, reader: _Field, writer: _Field) -> Iterator[tuple[str, str]]:
        kinds = {reader.kind, writer.kind}
        subject = f"The field '{reader.name}' = {number}"
        types = f"{subject} is {_type(reader)} for the reader, but {_type(writer)} for the writer"
        if len(kinds) > 1 and not any(kinds <= each for each in _SAME_ENCODING):
            is_scalar = kinds.isdisjoint({"message", "group", "map"})
            yield "FIELD_SCALAR_KIND_CHANGED" if is_scalar else "FIELD_KIND_CHANGED", types
        elif reader.kind in ("message", "group") and reader.type_name != writer.type_name:
            yield "FIELD_NAMED_TYPE_CHANGED", types
        elif reader.kind in ("message", "group", "map"):
            self._pending.append((reader.type_name, writer.type_name))
        # Confluent's registry compares labels only where both schemas spell one out.
        labels = {reader.label, writer.label}
        if "repeated" in labels and labels & {"optional", "required"} and kinds - _NEVER_PACKED:
            yield (
                "FIELD_NUMERIC_LABEL_CHANGED",
                f"{subject} is {reader.label} for the reader, but {writer.label} for the writer",
            )


def _oneof_differences(
    reader: dict[int, _Field], writer: dict[int, _Field]
) -> Iterator[tuple[str, str]]:
    """Yield the incompatibilities between the oneofs of two messages.

    A reader keeps only one field of each oneof, so it loses data if the writer can set several of
    those fields together.
    """
    read, written = _oneofs(reader), _oneofs(writer)
    for oneof, numbers in read.items():
        moved = [writer[n] for n in sorted(numbers) if n in writer and writer[n].oneof != oneof]
        names = ", ".join(f"'{field.name}'" for field in moved)
        if oneof not in written:
            if len({field.oneof or field.name for field in moved}) > 1:
                problem = (
                    f"The writer can set {names} together, but the reader's oneof '{oneof}' keeps "
                    "only one of them"
                )
                yield "MULTIPLE_FIELDS_MOVED_TO_ONEOF", problem
            continue
        if moved:
            problem = f"The writer has {names} outside the reader's oneof '{oneof}'"
            yield "FIELD_MOVED_TO_EXISTING_ONEOF", problem
        for number in sorted(written[oneof] - numbers):
            problem = f"The reader's oneof '{oneof}' lacks the field '{writer[number].name}'"
            yield "ONEOF_FIELD_REMOVED", problem


def _oneofs(fields: dict[int, _Field]) -> dict[str, set[int]]:
    oneofs: dict[str, set[int]] = {}
    for number, field in fields.items():
        if field.oneof:
            oneofs.setdefault(field.oneof, set()).add(number)
    return oneofs


def _messages(files: Sequence[FileDescriptorProto]) -> dict[str, _Message]:
    return {name: _Message(each, file) for file in files for name, each in messages_in(file)}


def _fields(name: str, messages: dict[str, _Message]) -> dict[int, _Field]:
    message, file = messages[name]
    fields = {}
    for field in message.field:
        kind = scalar_name(field)
        if kind == "message" and messages[field.type_name].descriptor.options.map_entry:
            kind = "map"
        elif kind == "message" and not message.options.map_entry and _is_delimited(field, file):
            kind = "group"
        oneof = message.oneof_decl[field.oneof_index].name if in_oneof(field) else None
        fields[field.number] = _Field(field.name, kind, field.type_name, _label(field, file), oneof)
    return fields


def _is_delimited(field: FieldDescriptorProto, file: FileDescriptorProto) -> bool:
    encoding = field.options.features.message_encoding or file.options.features.message_encoding
    return encoding == FeatureSet.DELIMITED


def _label(field: FieldDescriptorProto, file: FileDescriptorProto) -> str:
    if field.label == field.LABEL_REPEATED:
        return "repeated"
    is_required = field.options.features.field_presence == FeatureSet.LEGACY_REQUIRED
    if is_required or field.label == field.LABEL_REQUIRED:
        return "required"
    return "" if file.syntax == "proto3" and not field.proto3_optional else "optional"


def _type(field: _Field) -> str:
    return field.kind if field.kind == "map" else f"{field.kind} {field.type_name[1:]}".strip()
