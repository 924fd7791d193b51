"""Converts validated JSON Schema documents to a graph of `Node` objects, resolving every `$ref`."""

import math
from collections.abc import Mapping
from fractions import Fraction
from graphlib import CycleError, TopologicalSorter
from typing import Any, Final

from minikafka.registry.formats import json_text
from minikafka.registry.formats.json_schema.documents import Documents, Subschema
from minikafka.registry.formats.json_schema.drafts import has_effect
from minikafka.registry.formats.json_schema.nodes import (
    ANYTHING,
    NOTHING,
    TYPES,
    Bound,
    Combination,
    Condition,
    Constraints,
    Contains,
    Items,
    Node,
    reachable,
)
from minikafka.registry.formats.limits import Budget
from minikafka.registry.formats.schema import InvalidSchemaError
from minikafka_client.schema_registry.json_dialect import named_draft

_REFERENCES: Final = ("$ref", "$dynamicRef", "$recursiveRef")
_COMBINATIONS: Final = ("allOf", "anyOf", "oneOf")
_COUNTS: Final = ("Length", "Items", "Properties")
_TYPE_NAMES: Final = {type(None): "null", bool: "boolean", str: "string", list: "array"}


class Linker:
    """Builds the graph of `Node` objects for a JSON schema.

    Each node is first created empty and is filled in later from a work list, so a long chain of
    `$ref`s causes no deep recursion.
    """

    def __init__(self, documents: Documents, budget: Budget, *, strict: bool) -> None:
        self._documents = documents
        self._budget = budget
        self._strict = strict
        self._nodes: dict[Subschema, Combination] = {}
        self._pending: list[Subschema] = []
        self._unevaluated: list[tuple[Combination, Constraints]] = []

    def link(self, root: Any) -> Node:
        """Build the graph for the schema `root`, and return its root node.

        Unused definitions are not built, so their `$ref`s need no target, as in a validator.
        """
        node = self._node(root)
        while self._pending:
            self._fill(self._pending.pop())
        self._refuse_endless_loops()
        for whole, own in self._unevaluated:
            self._declare_evaluated_properties(whole, own)
        return node

    def _node(self, value: Any) -> Node:
        if isinstance(value, dict):
            return self._declare(self._documents.subschema(value))
        return NOTHING if value is False else ANYTHING

    def _declare(self, subschema: Subschema) -> Node:
        if subschema not in self._nodes:
            has_default = "default" in subschema.keywords
            self._nodes[subschema] = Combination(subschema.location, "allOf", [], has_default)
            self._pending.append(subschema)
        return self._nodes[subschema]

    def _fill(self, subschema: Subschema) -> None:
        node, location = self._nodes[subschema], subschema.location
        keywords = {k: v for k, v in subschema.keywords.items() if has_effect(k, subschema.draft)}
        if "$ref" in keywords and subschema.draft <= 7:
            keywords = {"$ref": keywords["$ref"]}
        parts = [self._target(keywords.pop(k), subschema) for k in _REFERENCES if k in keywords]
        parts += [
            Combination(location, keyword, [self._node(each) for each in keywords.pop(keyword)])
            for keyword in _COMBINATIONS
            if keyword in keywords
        ]
        if keywords or not parts:
            own = self._constraints(keywords, location, is_alone=not parts)
            if "unevaluatedProperties" in keywords and "additionalProperties" not in keywords:
                own.additional_properties = self._node(keywords["unevaluatedProperties"])
                self._unevaluated.append((node, own))
            parts.insert(0, own)
        node.parts = parts

    def _target(self, reference: Any, source: Subschema) -> Node:
        target = self._documents.target(str(reference), source)
        if target is None and self._strict and not named_draft(reference):
            raise InvalidSchemaError(
                f"The $ref {reference!r} at {source.location} cannot be resolved. The registry "
                "reads no files or URLs. To refer to another schema, list it under that name in "
                "this schema's references."
            )
        return self._node(target)

    def _constraints(self, keywords: dict[str, Any], location: str, is_alone: bool) -> Constraints:
        def optional(keyword: str) -> Node | None:
            return self._node(keywords[keyword]) if keyword in keywords else None

        def named(schemas: Mapping[str, Any]) -> dict[str, Node]:
            return {k: self._node(v) for k, v in schemas.items() if not isinstance(v, list)}

        types = _types(keywords)
        values = _values(keywords, types)
        dependents = keywords.get("dependencies", {}) | keywords.get("dependentRequired", {})
        own = Constraints(
            location,
            types=types if values is None else frozenset(values.values()),
            values=values,
            bounds=_bounds(keywords),
            pattern=keywords.get("pattern"),
            items=self._items(keywords, is_alone),
            unique_items=keywords.get("uniqueItems", False),
            unevaluated_items=optional("unevaluatedItems"),
            properties=named(keywords.get("properties", {})),
            pattern_properties=named(keywords.get("patternProperties", {})),
            additional_properties=optional("additionalProperties"),
            property_names=optional("propertyNames"),
            required=frozenset(keywords.get("required", ())),
            dependent_required={k: frozenset(v) for k, v in dependents.items() if type(v) is list},
            dependent_schemas=named(keywords.get("dependentSchemas", dependents)),
            negated=optional("not"),
        )
        if "multipleOf" in keywords:
            own.multiple_of = Fraction(repr(keywords["multipleOf"]))
        if contained := optional("contains"):
            counts = keywords.get("minContains", 1), keywords.get("maxContains", math.inf)
            own.contains = Contains(contained, *counts)
        if test := optional("if"):
            own.condition = Condition(test, optional("then"), optional("else"))
        return own

    def _items(self, keywords: dict[str, Any], is_alone: bool) -> Items | None:
        prefix, rest = keywords.get("prefixItems", ()), keywords.get("items")
        if isinstance(rest, list):
            prefix, rest = rest, keywords.get("additionalItems")
        if rest is None and is_alone and "contains" not in keywords:
            rest = keywords.pop("unevaluatedItems", None)
        if not prefix and rest is None:
            return None
        nodes = [self._node(each) for each in prefix]
        return Items(nodes, None if rest is None else self._node(rest))

    def _declare_evaluated_properties(self, whole: Combination, own: Constraints) -> None:
        """Prepare `own` so that its `unevaluatedProperties` can be treated as
        `additionalProperties`.

        To that end, the properties that any `allOf`, `anyOf` or `oneOf` branch of `whole` declares
        are also declared in `own`, where they accept any value.
        """
        properties: dict[str, Node] = {}
        patterns: dict[str, Node] = {}
        for part in reachable(whole, _COMBINATIONS, self._budget):
            if isinstance(part, Constraints):
                self._budget.spend(part.size)
                properties |= dict.fromkeys(part.properties, ANYTHING)
                patterns |= dict.fromkeys(part.pattern_properties, ANYTHING)
        own.properties = {**properties, **own.properties}
        own.pattern_properties = {**patterns, **own.pattern_properties}

    def _refuse_endless_loops(self) -> None:
        """Raise `InvalidSchemaError` if a schema refers to itself in a way that validation would
        never finish.

        That is the case for a cycle of `$ref`, `allOf`, `anyOf` or `oneOf` that does not pass
        through a property or an array item.
        """
        wholes = list(self._nodes.values())
        wholes += [part for each in wholes for part in each.parts if isinstance(part, Combination)]
        graph: dict[Node, Any] = {each: each.parts for each in wholes}
        try:
            TopologicalSorter(graph).prepare()
        except CycleError as error:
            raise InvalidSchemaError(
                f"The schema at {error.args[1][0].location} refers to itself in an endless loop."
            ) from None


def _types(keywords: Mapping[str, Any]) -> frozenset[str]:
    given = keywords.get("type", TYPES)
    types = frozenset([given] if isinstance(given, str) else given)
    return types | {"integer"} if "number" in types else types


def _values(keywords: Mapping[str, Any], types: frozenset[str]) -> dict[str, str] | None:
    if "const" not in keywords and "enum" not in keywords:
        return None
    values = {}
    for value in [keywords["const"]] if "const" in keywords else keywords["enum"]:
        kind = _TYPE_NAMES.get(type(value), "object")
        if kind == "object" and not isinstance(value, dict):
            kind = "integer" if value == int(value) else "number"
        if kind in types:
            values[json_text.dump(value, sort_keys=True, real=_canonical_number)] = kind
    return values


def _canonical_number(number: float) -> str:
    return str(int(number)) if number.is_integer() else repr(number)


def _bounds(keywords: Mapping[str, Any]) -> dict[str, Bound]:
    bounds = {}
    for side, sign in (("min", 1), ("max", -1)):
        for keyword in (side + count for count in _COUNTS):
            if keyword in keywords and (side, keywords[keyword]) != ("min", 0):
                value = keywords[keyword]
                bounds[keyword] = Bound(sign * value, False, f"{keyword} {value}")
        inclusive, exclusive = f"{side}imum", f"exclusive{side.title()}imum"
        # In draft 4, the exclusive keyword is a flag that modifies the other one.
        flag = keywords.get(exclusive) is True
        candidates = [
            Bound(sign * value, flag or key == exclusive, f"{exclusive if flag else key} {value}")
            for key in (inclusive, exclusive)
            if not isinstance(value := keywords.get(key, False), bool)
        ]
        if candidates:
            bounds[inclusive] = max(candidates)
    return bounds
