"""Collects the names that Protobuf files define, and chooses the shortest way to refer to each
name.

Fully qualified names start with a dot, as they do in descriptors.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
)

_KEYWORDS: Final = frozenset(
    {name.removeprefix("TYPE_").lower() for name in FieldDescriptorProto.Type.keys()}  # noqa: SIM118 - it is not a dictionary
    | {"optional", "required", "repeated", "map", "oneof", "option", "reserved", "stream"}
    | {"extend", "extensions", "export", "local"}
)


def package_scope(file: FileDescriptorProto) -> str:
    return f".{file.package}" if file.package else ""


def messages_in(file: FileDescriptorProto) -> Iterator[tuple[str, DescriptorProto]]:
    """Yield the full name and the descriptor of every message in a file, including nested
    messages.
    """

    def walk(
        scope: str, messages: Iterable[DescriptorProto]
    ) -> Iterator[tuple[str, DescriptorProto]]:
        for message in messages:
            yield f"{scope}.{message.name}", message
            yield from walk(f"{scope}.{message.name}", message.nested_type)

    return walk(package_scope(file), file.message_type)


def scalar_name(field: FieldDescriptorProto) -> str:
    return FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()


def in_oneof(field: FieldDescriptorProto) -> bool:
    """Return whether a field is declared inside a `oneof`.

    The synthetic oneof that protoc generates for a proto3 `optional` field does not count.
    """
    return field.HasField("oneof_index") and not field.proto3_optional


class Symbols:
    """The symbol table of a Protobuf schema and its imports.

    `files` lists the descriptors of the imported files, followed by the schema's own descriptor.
    """

    def __init__(self, files: Sequence[FileDescriptorProto]) -> None:
        self._package = package_scope(files[-1])
        self._scopes: set[str] = set()
        self._members: set[str] = set()
        for file in files:
            package = package_scope(file)
            self._scopes.update(_enclosing(package))
            self._add(package, file)
            for name, message in messages_in(file):
                self._scopes.add(name)
                self._add(name, message)
                self._members.update(f"{name}.{each.name}" for each in message.field)
                self._members.update(f"{name}.{each.name}" for each in message.oneof_decl)
            for service in file.service:
                name = f"{package}.{service.name}"
                self._scopes.add(name)
                self._members.update(f"{name}.{method.name}" for method in service.method)

    def _add(self, scope: str, parent: FileDescriptorProto | DescriptorProto) -> None:
        self._members.update(f"{scope}.{field.name}" for field in parent.extension)
        for enum in parent.enum_type:
            self._scopes.add(f"{scope}.{enum.name}")
            self._members.update(f"{scope}.{value.name}" for value in enum.value)

    def spelling(self, full_name: str, scope: str, *, is_field_type: bool = False) -> str:
        """Return the shortest name that protoc resolves to `full_name` when it is used inside
        `scope`.

        The package name is either omitted or written in full, but never shortened, as is usual in
        handwritten schemas.
        """
        for outer in _enclosing(scope):
            if full_name.startswith(f"{outer}.") and (
                not outer or len(outer) >= len(self._package)
            ):
                name = full_name[len(outer) + 1 :]
                if self._found_in(name, scope, is_field_type) == outer:
                    return name
        return full_name

    def _found_in(self, name: str, scope: str, is_field_type: bool) -> str | None:
        """Search `scope` and its enclosing scopes for the first component of the dotted `name`.

        Return the innermost scope that defines it, or None if there is none or the component is a
        keyword.
        """
        first, dot, _ = name.partition(".")
        if first in _KEYWORDS:
            return None
        for outer in _enclosing(scope):
            symbol = f"{outer}.{first}"
            if symbol in self._scopes or (symbol in self._members and not (dot or is_field_type)):
                return outer
        return None


def _enclosing(scope: str) -> Iterator[str]:
    while scope:
        yield scope
        scope = scope.rpartition(".")[0]
    yield ""
