"""Code generation helpers that the decoder compiler and the encoder compiler share."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from minikafka.protocol.schema import FRESH, PRIMITIVES, Field, fields_of
from minikafka.protocol.types import ZERO_UUID

_structs: dict[str, struct.Struct] = {}


def struct_for(codes: str) -> struct.Struct:
    """Return the big-endian `struct.Struct` for these format codes. All compiled codecs share the
    cache.
    """
    made = _structs.get(codes)
    if made is None:
        made = _structs[codes] = struct.Struct(">" + codes)
    return made


class Source:
    """The source lines of a function being generated, and the global objects that those lines refer
    to.
    """

    def __init__(self, names: dict[str, Any], function: str, title: str) -> None:
        self._function, self._title = function, title
        self.names = dict(names)
        self.depth = 0
        self._lines: list[str] = []
        self._count = 0

    def add(self, text: str) -> None:
        """Append one line at the current indentation."""
        self._lines.append(" " * self.depth + text)

    @contextmanager
    def block(self, head: str) -> Iterator[None]:
        """Append the line `head`, and indent the lines that are added inside the `with` block."""
        self.add(head)
        self.depth += 1
        yield
        self.depth -= 1

    def add_first(self, text: str) -> None:
        """Insert a line at the start of the function's body."""
        self._lines.insert(1, " " + text)

    def fresh(self, prefix: str) -> str:
        """Return a new variable name that starts with `prefix`."""
        self._count += 1
        return f"{prefix}{self._count}"

    def constant(self, prefix: str, value: Any) -> str:
        """Make `value` available to the generated function as a global variable, and return the
        variable's name.
        """
        name = self.fresh(prefix)
        self.names[name] = value
        return name

    def is_default(self, field: Field, value: str) -> str:
        """Return an expression that tests whether the expression `value` equals the field's
        default.
        """
        if field.default is FRESH:
            if field.is_array:
                return f"{value} is not None and not {value}"
            return f"{value} == {self.constant('d', field.struct())}"
        if field.default is None:
            return f"{value} is None"
        if field.default is ZERO_UUID:
            return f"not {value}.int"
        return f"{value} == {field.default!r}"

    def compile(self) -> Any:
        """Compile the source and return the function that it defines."""
        exec(compile(self.text(), f"<{self._function} {self._title}>", "exec"), self.names)
        return self.names[self._function]

    def text(self) -> str:
        """Return the source code that has been generated so far."""
        return "\n".join(self._lines)


def fields_in_version(struct: type, version: int) -> tuple[list[Field], list[Field], list[Field]]:
    """Split a struct's fields into three groups: the ordinary fields of a version, its tagged
    fields (sorted by tag), and the fields that the version lacks.
    """
    ordinary, tagged, absent = [], [], []
    for field in fields_of(struct):
        if not field.in_version(version):
            absent.append(field)
        elif field.tagged_in(version):
            tagged.append(field)
        else:
            ordinary.append(field)
    tagged.sort(key=lambda field: field.tag)
    return ordinary, tagged, absent


def min_struct_bytes(struct: type, version: int, flexible: bool) -> int:
    """Return the minimum encoded size of a struct.

    The decoder uses this size to reject an array whose declared length cannot fit into the buffer.
    """
    ordinary, _, _ = fields_in_version(struct, version)
    total = 1 if flexible else 0
    for field in ordinary:
        total += 1 if _is_bare_null(field, version) else min_field_bytes(field, version, flexible)
    return total


def _is_bare_null(field: Field, version: int) -> bool:
    return field.struct is not None and not field.is_array and field.nullable_in(version)


def min_field_bytes(field: Field, version: int, flexible: bool, element: bool = False) -> int:
    """Return the minimum encoded size of a field, or of one element of its array if `element` is
    true.
    """
    flexible = flexible and not field.never_flexible
    if field.is_array and not element:
        return 1 if flexible else 4
    if field.struct is not None:
        return min_struct_bytes(field.struct, version, flexible)
    if field.type_name == "Uuid":
        return 16
    code = PRIMITIVES[field.type_name]
    if code:
        return struct_for(code).size
    if flexible:
        return 1
    return 2 if field.type_name == "String" else 4
