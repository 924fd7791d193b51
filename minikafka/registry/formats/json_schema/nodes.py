"""Models a JSON schema independently of its draft, with every `$ref` resolved.

Nodes are compared by identity, and they form a cycle where a schema is recursive.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from fractions import Fraction
from typing import Final, NamedTuple

from minikafka.registry.formats.limits import Budget

TYPES: Final = frozenset({"null", "boolean", "integer", "number", "string", "array", "object"})


class Bound(NamedTuple):
    """A numeric limit of a JSON schema, such as `minimum` or `maxLength`.

    The value of an upper limit is stored negated, so that a greater `Bound` is always the stricter
    one.
    """

    value: float
    is_exclusive: bool
    spelling: str


class Items(NamedTuple):
    prefix: Sequence[Node]
    rest: Node | None


class Contains(NamedTuple):
    schema: Node
    at_least: float
    at_most: float


class Condition(NamedTuple):
    test: Node
    then: Node | None
    otherwise: Node | None


@dataclass(eq=False, repr=False)
class Constraints:
    """The validation keywords of one JSON schema, other than `$ref`, `allOf`, `anyOf` and `oneOf`.

    A field that is None imposes no constraint.
    """

    location: str
    types: frozenset[str] = TYPES
    values: Mapping[str, str] | None = None
    """The values of `enum` or `const` in canonical JSON, each with its type."""
    bounds: Mapping[str, Bound] = field(default_factory=dict)
    multiple_of: Fraction | None = None
    pattern: str | None = None
    items: Items | None = None
    unique_items: bool = False
    contains: Contains | None = None
    unevaluated_items: Node | None = None
    properties: Mapping[str, Node] = field(default_factory=dict)
    pattern_properties: Mapping[str, Node] = field(default_factory=dict)
    additional_properties: Node | None = None
    property_names: Node | None = None
    required: frozenset[str] = frozenset()
    dependent_required: Mapping[str, frozenset[str]] = field(default_factory=dict)
    dependent_schemas: Mapping[str, Node] = field(default_factory=dict)
    negated: Node | None = None
    condition: Condition | None = None

    @property
    def size(self) -> int:
        """The estimated cost of processing these constraints once, in the steps that `Budget`
        counts.
        """
        names = len(self.properties) + len(self.pattern_properties) + len(self.dependent_schemas)
        strings = len(self.values or ()) + len(self.required)
        strings += sum(map(len, self.dependent_required.values()))
        return 1 + names + len(self.dependent_required) + strings // 20


@dataclass(eq=False, repr=False)
class Combination:
    """A schema that combines other schemas with `allOf`, `anyOf` or `oneOf`.

    A `$ref` is represented as an `allOf` that contains the referenced schema.
    """

    location: str
    keyword: str
    parts: Sequence[Node]
    has_default: bool = False


Node = Constraints | Combination

ANYTHING: Final = Constraints("#")
NOTHING: Final = Constraints("#", types=frozenset())
_FIELD_NAMES: Final = tuple(each.name for each in fields(Constraints))


def reachable(node: Node, keywords: Iterable[str], budget: Budget) -> Iterator[Node]:
    """Yield `node` and, recursively, the parts of every `Combination` whose keyword is in
    `keywords`.

    For example, with `["allOf"]` this flattens nested `allOf` schemas.
    """
    found, seen = [node], {node}
    for each in found:
        yield each
        if isinstance(each, Combination) and each.keyword in keywords:
            budget.spend(len(each.parts))
            found += [part for part in dict.fromkeys(each.parts) if part not in seen]
            seen.update(each.parts)


def merged(parts: Sequence[Constraints], budget: Budget) -> Constraints:
    """Merge `parts` into one `Constraints` object that approximates their `allOf`.

    The result accepts every value that all parts accept. If two parts use the same keyword, the
    result may also accept other values.
    """
    result = Constraints(parts[0].location if parts else "#")
    for part in parts:
        budget.spend(result.size + part.size)
        changes = {}
        for name in _FIELD_NAMES:
            ours, theirs = getattr(result, name), getattr(part, name)
            if name == "types":
                changes[name] = ours & theirs
            elif name == "required":
                changes[name] = ours | theirs
            elif name == "bounds":
                changes[name] = ours | {k: max(b, ours.get(k, b)) for k, b in theirs.items()}
            elif name == "properties":
                changes[name] = ours | {k: _both(ours.get(k), v) for k, v in theirs.items()}
            elif isinstance(ours, dict) and name != "values":
                changes[name] = theirs | ours
            elif ours is None or ours is False:
                changes[name] = theirs
        result = replace(result, **changes)
    return result


def _both(first: Node | None, second: Node) -> Node:
    if first is None or first is ANYTHING:
        return second
    return Combination(first.location, "allOf", [first, second])


def alternatives(node: Constraints) -> list[Constraints]:
    """Split `node` into one alternative for each of its `enum` or `const` values.

    If it has neither keyword, split it into one alternative for each type that it allows.
    """
    if node.values is not None:
        return [
            replace(node, values={value: kind}, types=frozenset({kind}))
            for value, kind in node.values.items()
        ]
    # `number` includes `integer`.
    kinds = node.types - {"integer"} if "number" in node.types else node.types
    return [replace(node, types=frozenset({kind})) for kind in sorted(kinds)]
