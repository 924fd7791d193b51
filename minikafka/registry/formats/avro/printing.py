"""Prints an Avro schema as Java's `Schema.toString` does."""

from collections.abc import Mapping
from decimal import Decimal
from typing import Final

from minikafka.registry.formats import json_text
from minikafka.registry.formats.avro.reading import (
    ELEMENT_KEYS,
    NAMED_TYPES,
    PRIMITIVE_TYPES,
    Node,
    namespace_of,
)

_KEYWORDS: Final = frozenset({*PRIMITIVE_TYPES, *NAMED_TYPES, *ELEMENT_KEYS, "union"})


def print_schema(root: Node, inlined: Mapping[str, Node]) -> str:
    """Return the JSON text of the Avro schema `root`.

    `inlined` maps type names to their definitions. The first reference to each of those types is
    replaced by its definition.
    """
    defined: set[str] = set()

    def relative(node: Node, namespace: str) -> Node:
        if isinstance(node, list):
            return [relative(branch, namespace) for branch in node]
        if isinstance(node, str):
            if node in inlined and node not in defined:
                return relative(inlined[node], namespace)
            return _relative_name(node, namespace)
        if key := ELEMENT_KEYS.get(node["type"]):
            return node | {key: relative(node[key], namespace)}
        if node["type"] not in NAMED_TYPES:
            return node
        if node["name"] in defined:
            return _relative_name(node["name"], namespace)
        defined.add(node["name"])
        own, _, name = node["name"].rpartition(".")
        result = {"type": node["type"], "name": name}
        if own != namespace:
            result["namespace"] = own
        result |= {key: value for key, value in node.items() if key != "name"}
        if "fields" in node:
            result["fields"] = [f | {"type": relative(f["type"], own)} for f in node["fields"]]
        if "aliases" in node:
            result["aliases"] = [_relative_alias(alias, own) for alias in node["aliases"]]
        return result

    return json_text.dump(relative(root, ""), real=_java_double)


def _relative_name(full_name: str, namespace: str) -> str:
    own, _, name = full_name.rpartition(".")
    return name if own == namespace and name not in _KEYWORDS else full_name


def _relative_alias(alias: str, namespace: str) -> str:
    # Java drops this dot, which moves the alias into the namespace when the text is parsed again.
    if namespace and not namespace_of(alias):
        return f".{alias}"
    return _relative_name(alias, namespace)


def _java_double(number: float) -> str:
    if number == 0 or 1e-3 <= abs(number) < 1e7:
        return repr(number)
    mantissa, _, exponent = f"{Decimal(repr(number)).normalize():E}".partition("E")
    return f"{mantissa if '.' in mantissa else mantissa + '.0'}E{int(exponent)}"
