"""Compares the keywords of a reader's and a writer's schema, one rule for each keyword."""

from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Final, Protocol

from minikafka.registry.formats.json_schema.nodes import (
    ANYTHING,
    Combination,
    Constraints,
    Items,
    Node,
    reachable,
)
from minikafka.registry.formats.limits import Budget

_NUMBERS: Final = frozenset({"integer", "number"})
_BOUNDED_TYPES: Final = {
    "imum": _NUMBERS,
    "Length": {"string"},
    "Items": {"array"},
    "Properties": {"object"},
}
_FINITE_TYPES: Final = {"null": {"null"}, "boolean": {"true", "false"}}
_NO_ITEMS: Final = Items((), None)


class Comparer(Protocol):
    """The interface through which `KeywordRules` compares nested schemas, such as those of
    properties.
    """

    budget: Budget
    is_lenient: bool

    def reasons(self, reader: Node, writer: Node) -> Sequence[str]: ...

    def matches(self, pattern: str, name: str) -> bool: ...


def reason(kind: str, problem: str, node: Node) -> str:
    return f"{kind}: {problem[:500]} (at {node.location})."


class KeywordRules:
    """Compares two schemas keyword by keyword, and reports where the writer's schema allows values
    that the reader's schema rejects.
    """

    def __init__(self, comparer: Comparer, reader: Constraints, writer: Constraints) -> None:
        self._comparer = comparer
        self._reader = reader
        self._writer = writer

    def reasons(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        if missing := writer.types - reader.types:
            kinds = ", ".join(sorted(missing - {"integer"} if "number" in missing else missing))
            kind = "TYPE_NARROWED" if reader.types & writer.types else "TYPE_CHANGED"
            yield self._reason(kind, f"The writer allows {kinds}, but the reader does not")
            return
        self._comparer.budget.spend(reader.size + writer.size)
        yield from self._values()
        yield from self._scalars()
        if "array" in writer.types:
            yield from self._items()
            yield from self._array()
        if "object" in writer.types:
            yield from self._properties()
            yield from self._other_properties()
            yield from self._requirements()
        yield from self._conditions()

    def _values(self) -> Iterator[str]:
        allowed, written = self._reader.values, self._writer.values
        if allowed is None:
            return
        if written is None and self._writer.types - _FINITE_TYPES.keys():
            yield self._reason(
                "ENUM_ADDED",
                "The reader allows only a fixed list of values, but the writer has no such list",
            )
            return
        possible = written or set[str]().union(*(_FINITE_TYPES[t] for t in self._writer.types))
        if missing := sorted(value for value in possible if value not in allowed):
            yield self._reason("ENUM_NARROWED", f"The reader lacks {', '.join(missing[:20])}")

    def _scalars(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        for keyword, bound in reader.bounds.items():
            written = writer.bounds.get(keyword)
            applies = not writer.types.isdisjoint(_BOUNDED_TYPES[keyword[3:]])
            if applies and (written is None or written[:2] < bound[:2]):
                theirs = written.spelling if written else "no such limit"
                problem = f"The reader has {bound.spelling}, but the writer has {theirs}"
                yield self._reason("BOUND_NARROWED", problem)
        if reader.multiple_of and writer.types & _NUMBERS:
            step = writer.multiple_of or (None if "number" in writer.types else 1)
            if step is None or step % reader.multiple_of:
                problem = f"Only the reader requires a multiple of {reader.multiple_of}"
                yield self._reason("MULTIPLE_OF_NARROWED", problem)
        if "string" in writer.types and reader.pattern not in (None, writer.pattern):
            problem = f"Only the reader has the pattern {reader.pattern!r}"
            yield self._reason("PATTERN_CHANGED" if writer.pattern else "PATTERN_ADDED", problem)

    def _items(self) -> Iterator[str]:
        read, written = self._reader.items, self._writer.items or _NO_ITEMS
        if read is None:
            return
        if self._writer.items and bool(read.prefix) != bool(written.prefix):
            yield self._reason("ITEMS_KIND_CHANGED", "Only one of the schemas describes a tuple")
            return
        for ours, theirs in zip_longest([*read.prefix, None], [*written.prefix, None]):
            yield from self._inner(
                ours or read.rest,
                theirs or written.rest,
                "ITEMS_NARROWED",
                "The reader does not accept all items that the writer allows",
            )

    def _array(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        if reader.unique_items and not writer.unique_items:
            yield self._reason("UNIQUE_ITEMS_ADDED", "Only the reader requires unique items")
        if (read := reader.contains) and not (
            (written := writer.contains)
            and read.at_least <= written.at_least
            and read.at_most >= written.at_most
            and self._accepts(read.schema, written.schema)
            and (read.at_most == float("inf") or self._accepts(written.schema, read.schema))
        ):
            yield self._reason("CONTAINS_NARROWED", "The reader's `contains` is stricter")
        if not self._accepts(reader.unevaluated_items, writer.unevaluated_items):
            yield self._reason("ITEMS_NARROWED", "The reader's `unevaluatedItems` is stricter")

    def _properties(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        for name in {**reader.properties, **writer.properties}:
            if self._comparer.is_lenient and (name in reader.properties) != (
                name in writer.properties
            ):
                continue
            reasons = self._comparer.reasons(
                self._schema_of(name, reader), self._schema_of(name, writer)
            )
            if not reasons:
                continue
            if name not in writer.properties:
                yield self._reason(
                    "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                    f"The reader adds the property '{name}', but the writer already allows it "
                    'with other values. A writer with "additionalProperties": false would allow '
                    "the addition, and so would the config compatibilityPolicy=LENIENT "
                    "(minikafka schemas compatibility SUBJECT --policy LENIENT)",
                )
            elif name not in reader.properties:
                yield self._reason(
                    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                    f"The reader lacks the property '{name}', and does not accept it as an "
                    "additional property",
                )
            else:
                yield from reasons

    def _schema_of(self, name: str, node: Constraints) -> Node:
        """Return the schema that `node` requires for the value of the property `name`."""
        parts = [node.properties[name]] if name in node.properties else []
        parts += [s for p, s in node.pattern_properties.items() if self._comparer.matches(p, name)]
        if len(parts) > 1:
            return Combination(node.location, "allOf", parts)
        return parts[0] if parts else node.additional_properties or ANYTHING

    def _other_properties(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        for pattern in {**reader.pattern_properties, **writer.pattern_properties}:
            yield from self._inner(
                reader.pattern_properties.get(pattern, reader.additional_properties),
                writer.pattern_properties.get(pattern, writer.additional_properties),
                "PATTERN_PROPERTIES_NARROWED",
                f"The reader is stricter about properties that match {pattern!r}",
            )
        ours, theirs = reader.additional_properties, writer.additional_properties
        # The lenient rules let an object be closed, but the values of a map must stay readable.
        is_map = isinstance(ours, Combination) and isinstance(theirs, Combination)
        if is_map or not self._comparer.is_lenient:
            problem = "The reader does not accept all additional properties that the writer allows"
            yield from self._inner(ours, theirs, "ADDITIONAL_PROPERTIES_NARROWED", problem)
        if not self._accepts(reader.property_names, writer.property_names):
            yield self._reason("PROPERTY_NAMES_NARROWED", "The reader allows fewer property names")

    def _requirements(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        for name in sorted(reader.required - writer.required):
            parts = reachable(
                reader.properties.get(name, ANYTHING), ["allOf"], self._comparer.budget
            )
            if not any(isinstance(part, Combination) and part.has_default for part in parts):
                problem = f"Only the reader requires the property '{name}', which has no default"
                yield self._reason("REQUIRED_PROPERTY_ADDED", problem)
        for name, needed in reader.dependent_required.items():
            if needed - writer.required - writer.dependent_required.get(name, frozenset()):
                problem = (
                    f"If the property '{name}' is present, the reader requires other properties "
                    "that the writer does not require"
                )
                yield self._reason("DEPENDENCY_NARROWED", problem)
        for name, schema in reader.dependent_schemas.items():
            if not self._accepts(schema, writer.dependent_schemas.get(name, writer)):
                problem = f"The reader is stricter about objects that have the property '{name}'"
                yield self._reason("DEPENDENCY_NARROWED", problem)

    def _conditions(self) -> Iterator[str]:
        reader, writer = self._reader, self._writer
        if reader.negated and not (
            writer.negated and self._accepts(writer.negated, reader.negated)
        ):
            yield self._reason("NOT_EXTENDED", "The reader's `not` excludes more values")
        if read := reader.condition:
            then: Node | None = None
            otherwise: Node | None = None
            written = writer.condition
            if (
                written
                and self._accepts(read.test, written.test)
                and self._accepts(written.test, read.test)
            ):
                then, otherwise = written.then, written.otherwise
            if not (
                self._accepts(read.then, then or writer)
                and self._accepts(read.otherwise, otherwise or writer)
            ):
                yield self._reason("CONDITION_NARROWED", "The reader's `if` is new or stricter")

    def _inner(
        self, reader: Node | None, writer: Node | None, kind: str, problem: str
    ) -> Iterator[str]:
        if reasons := self._comparer.reasons(reader or ANYTHING, writer or ANYTHING):
            yield self._reason(kind, problem)
            if isinstance(reader, Combination) and isinstance(writer, Combination):
                yield from reasons

    def _accepts(self, reader: Node | None, writer: Node | None) -> bool:
        return not self._comparer.reasons(reader or ANYTHING, writer or ANYTHING)

    def _reason(self, kind: str, problem: str) -> str:
        return reason(kind, problem, self._reader)
