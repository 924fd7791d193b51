"""Prints a Protobuf descriptor as `.proto` text in a canonical layout.

The registry compares this text to decide whether two schemas are the same. Messages are never
reordered, because a serialized Kafka record identifies its message type by its position in the
file.
"""

import re
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final, NamedTuple, Protocol

from google.protobuf import descriptor_pb2
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    EnumDescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
    ServiceDescriptorProto,
)
from google.protobuf.message import Message

from minikafka.registry.formats.protobuf.names import Symbols, in_oneof, package_scope, scalar_name
from minikafka.registry.formats.protobuf.options import OptionPrinter, quoted

_MAX_FIELD_NUMBER: Final = 2**29 - 1
_MAX_ENUM_NUMBER: Final = 2**31 - 1
_VISIBILITIES: Final = {
    descriptor_pb2.VISIBILITY_LOCAL: "local ",
    descriptor_pb2.VISIBILITY_EXPORT: "export ",
}


class _Numbered(Protocol):
    @property
    def number(self) -> int: ...


class _Scope(NamedTuple):
    """A file or a message in which declarations are being printed.

    `inline` holds the nested message types that are declared implicitly by a map field or a group
    field, and are therefore not printed as separate messages.
    """

    name: str
    inline: Mapping[str, DescriptorProto]


class _Member(NamedTuple):
    """The printed lines of a field, a oneof or an `extend` block.

    `inline_count` is the number of message types that its map fields and group fields declare
    implicitly.
    """

    lines: list[str]
    inline_count: int


def print_file(files: Sequence[FileDescriptorProto], *, normalize: bool) -> str:
    """Return the `.proto` text of the last descriptor in `files`.

    The other descriptors are the files that it imports.
    """
    return "\n".join(_Printer(files, normalize).file()) + "\n"


class _Printer:
    def __init__(self, files: Sequence[FileDescriptorProto], normalize: bool) -> None:
        self._file = files[-1]
        self._syntax = self._file.syntax or "proto2"
        self._normalize = normalize
        self._symbols = Symbols(files)
        self._options = OptionPrinter(files, self._symbols)

    def file(self) -> list[str]:
        file = self._file
        if self._syntax == "editions":
            edition = descriptor_pb2.Edition.Name(file.edition).removeprefix("EDITION_")
            header = [f'edition = "{edition}";']
        else:
            header = [f'syntax = "{self._syntax}";']
        if file.package:
            header.append(f"package {file.package};")
        scope = _scope(package_scope(file), file.message_type, file.extension)
        extends = self._extends(file.extension, scope)
        *members, messages = self._interleaved([extends], file.message_type, scope)
        return _sections(
            header,
            self._imports(),
            self._statements(file.options, scope.name),
            *members,
            messages + [line for each in file.enum_type for line in self._enum(each, scope.name)],
            [line for each in file.service for line in self._service(each, scope.name)],
        )

    def _imports(self) -> list[str]:
        file = self._file
        kinds = dict.fromkeys(file.weak_dependency, "weak ")
        kinds |= dict.fromkeys(file.public_dependency, "public ")
        plain = [f"import {kinds.get(i, '')}{quoted(n)};" for i, n in enumerate(file.dependency)]
        for_options = [f"import option {quoted(name)};" for name in file.option_dependency]
        return sorted(plain) + sorted(for_options) if self._normalize else plain + for_options

    def _message_body(self, message: DescriptorProto, outer: str) -> list[str]:
        name = f"{outer}.{message.name}"
        scope = _scope(name, message.nested_type, [*message.field, *message.extension])
        fields: list[_Member] = []
        choices: dict[int, list[_Member]] = {}
        for field in self._by_number(message.field):
            group = choices.setdefault(field.oneof_index, []) if in_oneof(field) else fields
            group.append(self._field(field, scope))
        oneofs = []
        for index, members in choices.items():
            oneof = message.oneof_decl[index]
            options = self._statements(oneof.options, name)
            oneofs.append(_member_block(f"oneof {oneof.name}", members, options))
        groups = [fields, oneofs, self._extends(message.extension, scope)]
        *sections, messages = self._interleaved(groups, message.nested_type, scope)
        ranges = [(each.start, each.end - 1) for each in message.reserved_range]
        return _sections(
            self._statements(message.options, outer),
            self._reserved(ranges, message.reserved_name, _MAX_FIELD_NUMBER),
            *sections,
            [
                f"extensions {_range(each.start, each.end - 1, _MAX_FIELD_NUMBER)}"
                f"{_bracketed(self._options.assignments(each.options, name))};"
                for each in sorted(message.extension_range, key=lambda each: each.start)
            ],
            messages + [line for each in message.enum_type for line in self._enum(each, name)],
        )

    def _interleaved(
        self, groups: Iterable[list[_Member]], messages: Iterable[DescriptorProto], scope: _Scope
    ) -> list[list[str]]:
        """Return the lines of each list in `groups` as one section, followed by a section with the
        nested messages that have not been printed yet.

        A map field or a group field implicitly declares a nested message, which has a position
        among `messages`. To preserve that order, the messages that precede it in the descriptor are
        printed before the field.
        """
        pending = deque(messages)

        def take(inline_count: float) -> list[str]:
            lines = []
            while pending and inline_count:
                message = pending.popleft()
                if f"{scope.name}.{message.name}" in scope.inline:
                    inline_count -= 1
                else:
                    head = f"{_VISIBILITIES.get(message.visibility, '')}message {message.name}"
                    lines += _block(head, self._message_body(message, scope.name))
            return lines

        sections = [
            [line for member in group for line in take(member.inline_count) + member.lines]
            for group in groups
        ]
        return [*sections, take(float("inf"))]

    def _field(self, field: FieldDescriptorProto, scope: _Scope) -> _Member:
        tail = f" = {field.number}{_bracketed(self._field_options(field, scope.name))}"
        inline = scope.inline.get(field.type_name)
        if inline is not None and field.type == field.TYPE_GROUP:
            head = f"{self._label(field)}group {inline.name}{tail}"
            return _Member(_block(head, self._message_body(inline, scope.name)), 1)
        if inline is not None and _is_map(field, inline):
            key, value = (self._type(each, field.type_name) for each in inline.field)
            return _Member([f"map<{key}, {value}> {field.name}{tail};"], 1)
        kind = self._type(field, scope.name)
        return _Member([f"{self._label(field)}{kind} {field.name}{tail};"], 0)

    def _label(self, field: FieldDescriptorProto) -> str:
        if field.label == field.LABEL_REPEATED:
            return "repeated "
        if field.label == field.LABEL_REQUIRED:
            return "required "
        is_optional = field.proto3_optional or (self._syntax == "proto2" and not in_oneof(field))
        return "optional " if is_optional else ""

    def _type(self, field: FieldDescriptorProto, scope: str) -> str:
        if not field.type_name:
            return scalar_name(field)
        return self._symbols.spelling(field.type_name, scope, is_field_type=True)

    def _field_options(self, field: FieldDescriptorProto, scope: str) -> list[str]:
        options = []
        if field.HasField("default_value"):
            # The descriptor holds a default of the type `bytes` in escaped form.
            literals = {field.TYPE_STRING: quoted, field.TYPE_BYTES: '"{}"'.format}
            options.append(f"default = {literals.get(field.type, str)(field.default_value)}")
        implied = re.sub(r"_+(.?)", lambda match: match[1].upper(), field.name)
        if field.HasField("json_name") and field.json_name != implied:
            options.append(f"json_name = {quoted(field.json_name)}")
        return options + self._options.assignments(field.options, scope)

    def _extends(self, fields: Iterable[FieldDescriptorProto], scope: _Scope) -> list[_Member]:
        if self._normalize:
            fields = sorted(fields, key=lambda field: (field.extendee, field.number))
        return [
            _member_block(
                f"extend {self._symbols.spelling(extendee, scope.name)}",
                [self._field(field, scope) for field in group],
            )
            for extendee, group in groupby(fields, key=lambda field: field.extendee)
        ]

    def _enum(self, enum: EnumDescriptorProto, scope: str) -> list[str]:
        # The first value is the default, so it stays first.
        values = [
            f"{value.name} = {value.number}"
            f"{_bracketed(self._options.assignments(value.options, scope))};"
            for value in [enum.value[0], *self._by_number(enum.value[1:])]
        ]
        ranges = [(each.start, each.end) for each in enum.reserved_range]
        reserved = self._reserved(ranges, enum.reserved_name, _MAX_ENUM_NUMBER)
        body = _sections(self._statements(enum.options, scope), reserved, values)
        return _block(f"{_VISIBILITIES.get(enum.visibility, '')}enum {enum.name}", body)

    def _service(self, service: ServiceDescriptorProto, outer: str) -> list[str]:
        scope = f"{outer}.{service.name}"
        methods = []
        for method in service.method:
            request = self._symbols.spelling(method.input_type, scope)
            response = self._symbols.spelling(method.output_type, scope)
            head = (
                f"rpc {method.name} ({'stream ' * method.client_streaming}{request}) "
                f"returns ({'stream ' * method.server_streaming}{response})"
            )
            options = self._statements(method.options, scope)
            methods += _block(head, options) if options else [f"{head};"]
        body = _sections(self._statements(service.options, outer), methods)
        return _block(f"service {service.name}", body)

    def _reserved(
        self, ranges: Iterable[tuple[int, int]], names: Iterable[str], highest: int
    ) -> list[str]:
        if self._normalize:
            ranges, names = sorted(ranges), sorted(names, key=quoted)
        spelled = names if self._syntax == "editions" else map(quoted, names)
        items = [*(_range(first, last, highest) for first, last in ranges), *spelled]
        return [f"reserved {item};" for item in items]

    def _statements(self, options: Message, scope: str) -> list[str]:
        return [f"option {each};" for each in self._options.assignments(options, scope)]

    def _by_number[N: _Numbered](self, items: Iterable[N]) -> Iterable[N]:
        return sorted(items, key=lambda item: item.number) if self._normalize else items


def _scope(
    name: str, messages: Iterable[DescriptorProto], fields: Iterable[FieldDescriptorProto]
) -> _Scope:
    nested = {f"{name}.{message.name}": message for message in messages}
    inline = {
        field.type_name: message
        for field in fields
        if (message := nested.get(field.type_name)) is not None
        and (field.type == field.TYPE_GROUP or _is_map(field, message))
    }
    return _Scope(name, inline)


def _is_map(field: FieldDescriptorProto, entry: DescriptorProto) -> bool:
    return (
        entry.options.map_entry
        and field.label == field.LABEL_REPEATED
        and [each.number for each in entry.field] == [1, 2]
    )


def _range(first: int, last: int, highest: int) -> str:
    return str(first) if first == last else f"{first} to {'max' if last == highest else last}"


def _bracketed(options: Sequence[str]) -> str:
    return f" [{', '.join(options)}]" if options else ""


def _block(head: str, body: Sequence[str]) -> list[str]:
    if not body:
        return [f"{head} {{}}"]
    return [f"{head} {{", *(f"  {line}" if line else "" for line in body), "}"]


def _member_block(head: str, members: Sequence[_Member], options: Sequence[str] = ()) -> _Member:
    body = _sections(options, [line for member in members for line in member.lines])
    return _Member(_block(head, body), sum(member.inline_count for member in members))


def _sections(*sections: Sequence[str]) -> list[str]:
    """Concatenate the non-empty sections, separated by blank lines."""
    return [line for section in sections if section for line in ("", *section)][1:]
