"""Parses an Avro schema into JSON in which all names are fully qualified and the keys are in the
order that Java's Avro library prints.
"""

import re
from collections import Counter
from collections.abc import Iterable
from typing import Any, Final

from minikafka.registry.formats import json_text
from minikafka.registry.formats.limits import check_name_length
from minikafka.registry.formats.schema import InvalidSchemaError, SchemaTooLargeError

Node = Any
"""A type in JSON form: a name, a list for a union, or a dictionary."""

MAX_FIELD_COUNT: Final = 10_000

PRIMITIVE_TYPES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
RECORD_TYPES: Final = ("record", "error")
NAMED_TYPES: Final = (*RECORD_TYPES, "enum", "fixed")
ELEMENT_KEYS: Final = {"array": "items", "map": "values"}
_TYPE_KEYS: Final = frozenset(
    {"type", "name", "namespace", "doc", "fields", "symbols", "size", "items", "values", "aliases"}
)
_FIELD_KEYS: Final = frozenset({"name", "type", "doc", "default", "order", "aliases"})
_NAME: Final = re.compile(r"[^\W\d]\w*")
_NAMESPACE_PART: Final = re.compile(r"[^\W\d][\w-]*")
_JSON_TYPES: Final = {str: "a string", list: "an array", int: "an integer"}


def namespace_of(full_name: str) -> str:
    return full_name.rpartition(".")[0]


def type_name(node: Node) -> str:
    """Return the full name of a named Avro type, or else the kind of type, such as `array` or
    `int`.

    The branches of a union must differ in this name.
    """
    if isinstance(node, dict):
        return str(node.get("name", node["type"]))
    return "union" if isinstance(node, list) else str(node)


class SchemaReader:
    """Parses one Avro schema, and adds the named types that it defines to `definitions`.

    `definitions` initially holds the types from the schemas that this one refers to.
    `used_early` collects the full names of the types that are used before their definition.
    """

    def __init__(self, definitions: dict[str, Node], *, normalize: bool, strict: bool) -> None:
        self._definitions = definitions
        self._normalize = normalize
        self._strict = strict
        self._own_names: set[str] = set()
        self.fields: list[Node] = []
        self.used_early: list[str] = []

    def read(self, text: str) -> Node:
        root = self._type(json_text.load(text, allow_comments=True), "")
        for name in self.used_early:
            if name not in self._definitions:
                raise InvalidSchemaError(
                    f"The type {name!r} is undefined. Define it, or add a reference."
                )
        return root

    def _type(self, source: Any, namespace: str) -> Node:
        if isinstance(source, str):
            return self._reference(source, namespace)
        if isinstance(source, list):
            return self._union(source, namespace)
        if not isinstance(source, dict):
            raise InvalidSchemaError(f"{json_text.dump(source)} is not an Avro type.")
        kind = _required(source, "type", str)
        if kind in NAMED_TYPES:
            return self._named(source, namespace)
        properties = self._properties(source, _TYPE_KEYS)
        if key := ELEMENT_KEYS.get(kind):
            return {"type": kind, key: self._type(_required(source, key), namespace), **properties}
        if kind in PRIMITIVE_TYPES and properties:
            return {"type": kind, **properties}
        return self._reference(kind, namespace)

    def _reference(self, name: str, namespace: str) -> str:
        if name in PRIMITIVE_TYPES:
            return name
        for candidate in (_full_name(name, namespace), name):
            if candidate in self._definitions:
                return candidate
        self.used_early.append(_full_name(name, namespace))
        return self.used_early[-1]

    def _union(self, source: list[Any], namespace: str) -> Node:
        branches = [self._type(branch, namespace) for branch in source]
        if any(isinstance(branch, list) for branch in branches):
            raise InvalidSchemaError("A union cannot contain other unions.")
        _require_distinct(map(type_name, branches), "A union contains the type")
        return branches

    def _named(self, source: dict[str, Any], namespace: str) -> Node:
        if isinstance(source.get("namespace"), str):
            namespace = source["namespace"]
        name = _full_name(_required(source, "name", str), namespace)
        check_name_length(name)
        *outer, simple_name = name.split(".")
        # Before 1.12, Java accepted hyphens in namespaces, which connectors derive from topics.
        for part in outer:
            self._check_name(part, _NAMESPACE_PART)
        self._check_name(simple_name)
        if name in PRIMITIVE_TYPES:
            raise InvalidSchemaError(
                f"A named type cannot have the name {name!r}, which is a primitive type."
            )
        if name in self._own_names:
            raise InvalidSchemaError(f"The type {name!r} is defined twice.")
        self._own_names.add(name)
        node = {"type": source["type"], "name": name, **_doc(source)}
        # The type is known before its fields are read, because they may refer to it.
        earlier = self._definitions.setdefault(name, node)
        node |= self._body(source, namespace_of(name))
        if aliases := self._aliases(source, namespace_of(name)):
            node["aliases"] = aliases
        if earlier is not node and _outline(earlier) != _outline(node):
            raise InvalidSchemaError(f"A referenced schema defines the type {name!r} differently.")
        return node

    def _body(self, source: dict[str, Any], namespace: str) -> dict[str, Any]:
        if source["type"] == "enum":
            body = {"symbols": _strings(source, "symbols")}
            for symbol in body["symbols"]:
                self._check_name(symbol)
            enum = f"enum {source['name']!r}"
            _require_distinct(body["symbols"], f"The {enum} has the symbol")
            if isinstance(source.get("default"), str):
                if source["default"] not in body["symbols"]:
                    raise InvalidSchemaError(
                        f"The default of the {enum} is not one of its symbols."
                    )
                body["default"] = source["default"]
            return body | self._properties(source, _TYPE_KEYS | {"default"})
        properties = self._properties(source, _TYPE_KEYS)
        if source["type"] == "fixed":
            if _required(source, "size", int) < 0:
                raise InvalidSchemaError(f"The size of {source['name']!r} is negative.")
            return {"size": source["size"], **properties}
        fields = _required(source, "fields", list)
        if len(fields) > MAX_FIELD_COUNT:
            raise SchemaTooLargeError(f"A record has more than {MAX_FIELD_COUNT:,} fields.")
        fields = [self._field(field, namespace) for field in fields]
        _require_distinct((each["name"] for each in fields), f"{source['name']!r} has the field")
        return {"fields": fields, **properties}

    def _field(self, source: Any, namespace: str) -> Node:
        if not isinstance(source, dict):
            raise InvalidSchemaError(f"The field {json_text.dump(source)} is not an object.")
        name = _required(source, "name", str)
        self._check_name(name)
        field = {"name": name, "type": self._type(_required(source, "type"), namespace)}
        field |= _doc(source)
        if "default" in source:
            field["default"] = self._value(_default(source["default"], field["type"]))
        if "order" in source and (order := _required(source, "order", str).lower()) != "ascending":
            if order not in ("descending", "ignore"):
                raise InvalidSchemaError(f"The order {order!r} of the field {name!r} is invalid.")
            field["order"] = order
        if aliases := self._aliases(source):
            field["aliases"] = aliases
        field |= self._properties(source, _FIELD_KEYS)
        self.fields.append(field)
        return field

    def _aliases(self, source: dict[str, Any], namespace: str = "") -> list[str]:
        given = _strings(source, "aliases") if "aliases" in source else ()
        aliases = dict.fromkeys(_full_name(alias, namespace) for alias in given)
        return sorted(aliases) if self._normalize else list(aliases)

    def _properties(self, source: dict[str, Any], reserved: frozenset[str]) -> dict[str, Any]:
        properties = {key: value for key, value in source.items() if key not in reserved}
        return dict(self._value(properties))

    def _value(self, value: Any) -> Any:
        if self._normalize and isinstance(value, dict):
            return {key: self._value(value[key]) for key in sorted(value)}
        if self._normalize and isinstance(value, list):
            return [self._value(item) for item in value]
        return value

    def _check_name(self, name: str, pattern: re.Pattern[str] = _NAME) -> None:
        if self._strict and not pattern.fullmatch(name):
            raise InvalidSchemaError(
                f"The name {name!r} is invalid. A name consists of letters, digits and "
                "underscores, and does not start with a digit."
            )


def _full_name(name: str, namespace: str) -> str:
    return (name if "." in name else f"{namespace}.{name}").removeprefix(".")


def _require_distinct(names: Iterable[str], owner: str) -> None:
    for name, count in Counter(names).items():
        if count > 1:
            raise InvalidSchemaError(f"{owner} {name!r} twice.")


def _outline(node: Node, *, is_nested: bool = False) -> Node:
    """Return a type without its docs, and with only the names of the named types inside it."""
    if isinstance(node, list):
        return [_outline(branch, is_nested=True) for branch in node]
    if isinstance(node, str) or (is_nested and "name" in node):
        return type_name(node)
    if key := ELEMENT_KEYS.get(node["type"]):
        return node | {key: _outline(node[key], is_nested=True)}
    fields = [
        field | {"doc": None, "type": _outline(field["type"], is_nested=True)}
        for field in node.get("fields", ())
    ]
    return node | {"doc": None, "fields": fields}


def _doc(source: dict[str, Any]) -> dict[str, str]:
    return {"doc": source["doc"]} if isinstance(source.get("doc"), str) else {}


def _default(value: Any, node: Node) -> Any:
    """Return the default value of a field. If the field is a float or a double and the default is a
    number in quotes, convert it to a number, as Java's Avro library does.
    """
    is_quoted = isinstance(value, str) and re.fullmatch(r"-?\d{1,99}(\.\d*)?([eE]-?\d\d?)?", value)
    return json_text.Real(value) if is_quoted and type_name(node) in ("float", "double") else value


def _required(source: dict[str, Any], key: str, kind: type | None = None) -> Any:
    if key not in source:
        raise InvalidSchemaError(f'"{key}" is missing in {json_text.dump(source)}.')
    if kind and type(source[key]) is not kind:
        raise InvalidSchemaError(
            f'"{key}" must be {_JSON_TYPES[kind]} in {json_text.dump(source)}.'
        )
    return source[key]


def _strings(source: dict[str, Any], key: str) -> list[str]:
    values: list[Any] = _required(source, key, list)
    if not all(isinstance(value, str) for value in values):
        raise InvalidSchemaError(f'"{key}" must contain only strings: {json_text.dump(values)}.')
    return values
