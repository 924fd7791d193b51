"""Parses the annotations of a message class into `Field` objects for the codec compilers and tests.

Annotations stay strings (PEP 563) when a schema module is imported, and this module parses them on
first use. Evaluating them through `typing` would make startup too slow.

The annotations follow this grammar:

    annotation = type | "Annotated[" type "," marker {"," marker} "]"
    type       = ( name | "list[" name "]" ) [ " | None" ]
    name       = a primitive of `PRIMITIVES` or a struct class of the same module
    marker     = since(v) | until(v) | tag(number, v) | null_since(v) | named("wireName")
               | ignorable | never_null | never_flexible

`tag(number, v)` implies `since(v)` unless the field has an explicit `since`. A nested struct's
fields exist only in versions that have the field that contains the struct.
"""

from __future__ import annotations

import re
from typing import Any, Final

FOREVER: Final = 32767  # API versions are int16, so no version can be higher.

# The `struct` code of each fixed-size primitive. The compilers generate special code for the
# others.
PRIMITIVES: Final = {
    "Bool": "?",
    "Int8": "b",
    "Int16": "h",
    "Uint16": "H",
    "Int32": "i",
    "Uint32": "I",
    "Int64": "q",
    "Float64": "d",
    "String": "",
    "Bytes": "",
    "Records": "",
    "Uuid": "",
}

_MARKER: Final = re.compile(r"(\w+)(?:\(([^)]*)\))?")


# Marks a default that must not be shared. Each instance gets a new list or a new struct.
FRESH: Final[Any] = sentinel("FRESH")


class Field:
    """The description of one field of a struct across all versions.

    Attributes:
        type_name: The name of the primitive type or of the struct.
        struct: The struct's class, or None for a primitive.
        since: The first version that has the field.
        until: The last version that has the field.
        null_since: The first version in which the field is nullable.
        tag: The field's tag, or -1 if it is never a tagged field.
        tag_since: The first version in which the field is tagged.
        wire_name: The name in Kafka's schema, in lower camel case.
        never_null: Whether None means that this tagged struct is absent, instead of null.
        never_flexible: Whether the field keeps its non-compact encoding in flexible versions, as
            `RequestHeader.client_id` does.
    """

    __slots__ = (
        "default",
        "ignorable",
        "is_array",
        "name",
        "never_flexible",
        "never_null",
        "null_since",
        "nullable",
        "since",
        "struct",
        "tag",
        "tag_since",
        "type_name",
        "until",
        "wire_name",
    )

    def __init__(self, name: str, annotation: str, default: Any, module: dict[str, Any]) -> None:
        self.name = name
        self.wire_name = _camel(name)
        self.default = default
        self.since, self.until = -1, FOREVER
        self.tag, self.tag_since, self.null_since = -1, 0, 0
        self.ignorable = self.never_null = self.never_flexible = False
        if annotation.startswith("Annotated["):
            annotation, _, markers = annotation[len("Annotated[") : -1].partition(", ")
            for marker, argument in _MARKER.findall(markers):
                self._mark(marker, argument)
        if self.since < 0:
            self.since = self.tag_since
        type_text, _, null = annotation.partition(" | ")
        self.nullable = bool(null)
        self.is_array = type_text.startswith("list[")
        self.type_name: str = type_text[len("list[") : -1] if self.is_array else type_text
        self.struct: Any = None if self.type_name in PRIMITIVES else module[self.type_name]

    def _mark(self, marker: str, argument: str) -> None:
        match marker:
            case "since":
                self.since = int(argument)
            case "until":
                self.until = int(argument)
            case "tag":
                number, _, version = argument.partition(",")
                self.tag, self.tag_since = int(number), int(version)
            case "null_since":
                self.null_since = int(argument)
            case "named":
                self.wire_name = argument.strip("'\"")
            case "ignorable":
                self.ignorable = True
            case "never_null":
                self.never_null = True
            case "never_flexible":
                self.never_flexible = True
            case _:
                raise TypeError(f"{self.name}: unknown marker {marker!r} in a schema annotation")

    def __repr__(self) -> str:
        return f"Field({self.name}: {self.type_name} {self.since}..{self.until})"

    def in_version(self, version: int) -> bool:
        """Return whether the field exists in `version`, as an ordinary or as a tagged field."""
        return self.since <= version <= self.until

    def tagged_in(self, version: int) -> bool:
        """Return whether the field is encoded as a tagged field in `version`."""
        return self.tag >= 0 and version >= self.tag_since

    def nullable_in(self, version: int) -> bool:
        """Return whether the field may be null in `version`."""
        return self.nullable and not self.never_null and version >= self.null_since

    def new_default(self) -> Any:
        """Return the field's default value, creating a new list or struct if necessary."""
        if self.default is not FRESH:
            return self.default
        return [] if self.is_array else self.struct()


_fields: dict[type, tuple[Field, ...]] = {}


def fields_of(struct: type) -> tuple[Field, ...]:
    """Return the fields of a struct class in wire order. The result is cached."""
    fields = _fields.get(struct)
    if fields is None:
        module = vars(struct.__dict__["_module"])
        defaults: dict[str, Any] = struct.__dict__["_defaults"]
        fields = _fields[struct] = tuple(
            Field(name, struct.__annotations__[name], default, module)
            for name, default in defaults.items()
        )
    return fields


def _camel(name: str) -> str:
    first, *rest = name.rstrip("_").split("_")
    return first + "".join([part[0].upper() + part[1:] for part in rest])
