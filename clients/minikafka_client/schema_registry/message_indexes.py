"""The path to a message type in a `.proto` file, with which a Protobuf payload begins.

It is a count and that many indexes, all zigzag varints; a lone 0 stands for the first message. The
indexes count in the file as the registry has it. That may differ from a generated class's: it can
be another version, and as text it has no nested types for its maps, which protoc adds.
"""

import re
from base64 import b64decode
from collections.abc import Iterator
from typing import Any, Final, NamedTuple, TypeAlias

from minikafka.records.varint import MalformedRecordError, read_varint, varint
from minikafka_client.extras import requires_extra
from minikafka_client.schema_registry.schemas import ResolvedSchema

with requires_extra("protobuf"):
    from google.protobuf.descriptor_pb2 import FileDescriptorProto
    from google.protobuf.message import DecodeError

Indexes: TypeAlias = tuple[int, ...]

_TOKEN: Final = re.compile(
    r"""//[^\n]*|/\*.*?\*/|("(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[\w.]+|\S)""", re.DOTALL
)
_BASE64: Final = re.compile(r"[A-Za-z0-9+/]+=*")


class Outline(NamedTuple):
    """The message types of a file by their indexes, named without the package: `Order.Line`."""

    package: str
    names: dict[Indexes, str]

    def full_name(self, indexes: Indexes) -> str:
        """Raises KeyError."""
        return f"{self.package}.{self.names[indexes]}".removeprefix(".")


def write_indexes(indexes: Indexes) -> bytes:
    """What follows the schema id."""
    return b"\0" if indexes == (0,) else b"".join(map(varint, (len(indexes), *indexes)))


def read_indexes(payload: bytes) -> tuple[Indexes, bytes]:
    """(indexes, message). Raises ValueError."""
    refusal = "no message indexes: not written by a Protobuf serializer"
    indexes = []
    try:
        count, position = read_varint(payload, 0)
        for _ in range(count):
            index, position = read_varint(payload, position)
            indexes.append(index)
    except (IndexError, MalformedRecordError):
        raise ValueError(refusal) from None
    if min(count, *indexes, 0) < 0:
        raise ValueError(refusal)
    return tuple(indexes) or (0,), payload[position:]


def outline(file: ResolvedSchema, *, counts_maps: bool = True) -> Outline:
    """Of `.proto` text or a descriptor in base64. Raises ValueError.

    A file that only passes another one on (`import public`) stands for that, as in Java.
    """
    text = file.schema.text.strip()
    if _BASE64.fullmatch(text):
        found = compiled_outline(b64decode(text), counts_maps=counts_maps)
    else:
        tokens = list(filter(None, _TOKEN.findall(text)))
        found = Outline(_package(iter(tokens)), dict(_declared(iter(tokens), (), "")))
    if not found.names and len(file.schema.references) == 1:
        others = dict(file.references)
        if imported := others.pop(file.schema.references[0].name, None):
            return outline(ResolvedSchema(imported, others))
    return found


def compiled_outline(descriptor: bytes, *, counts_maps: bool = True) -> Outline:
    """Of a serialized FileDescriptorProto. Raises ValueError."""

    def visit(messages: Any, path: Indexes, scope: str) -> Iterator[tuple[Indexes, str]]:
        counted = (each for each in messages if counts_maps or not each.options.map_entry)
        for index, each in enumerate(counted):
            yield (*path, index), scope + each.name
            yield from visit(each.nested_type, (*path, index), f"{scope}{each.name}.")

    try:
        file = FileDescriptorProto.FromString(descriptor)
    except DecodeError as error:
        raise ValueError(f"not a Protobuf file: {error}") from None
    return Outline(file.package, dict(visit(file.message_type, (), "")))


def _package(tokens: Iterator[str]) -> str:
    previous = ";"
    for token in tokens:
        if token == "package" and previous in (";", "{"):
            return next(tokens, "")
        if token == "{":
            _skip_block(tokens)
        previous = token
    return ""


def _declared(tokens: Iterator[str], path: Indexes, scope: str) -> Iterator[tuple[Indexes, str]]:
    """The messages up to the brace that closes this block. Other blocks, and groups, have none."""
    index, statement = 0, list[str]()
    for token in tokens:
        if token == "}":
            return
        if token == "{" and len(statement) == 2 and statement[0] == "message":
            yield (*path, index), scope + statement[1]
            yield from _declared(tokens, (*path, index), f"{scope}{statement[1]}.")
            index += 1
        elif token == "{":
            _skip_block(tokens)
        statement = [] if token in ("{", ";") else [*statement[:2], token]


def _skip_block(tokens: Iterator[str]) -> None:
    depth = 1
    for token in tokens:
        depth += (token == "{") - (token == "}")
        if not depth:
            return
