"""Decides whether a reader's JSON schema accepts every value that a writer's schema allows.

The schemas are compared structurally. If that cannot prove them compatible, they are reported as
incompatible. This module handles recursive schemas, `allOf`, `anyOf` and `oneOf`. The `keywords`
module handles all other keywords.
"""

from collections.abc import Iterable, Sequence
from itertools import islice

from minikafka.regex.errors import PatternError
from minikafka.regex.pattern import Pattern
from minikafka.registry.formats.json_schema.keywords import KeywordRules, reason
from minikafka.registry.formats.json_schema.nodes import (
    ANYTHING,
    NOTHING,
    Combination,
    Constraints,
    Node,
    alternatives,
    merged,
    reachable,
)
from minikafka.registry.formats.limits import MAX_REASON_COUNT, Budget


class Comparison:
    def __init__(self, *, lenient: bool = False) -> None:
        self.is_lenient = lenient
        self.budget = Budget()
        self._failures: dict[tuple[Node, Node], Sequence[str]] = {}
        # These pairs are compatible, or are assumed to be while their comparison is in progress.
        self._assumed: dict[tuple[Node, Node], None] = {}
        self._merged: dict[Combination, Constraints] = {}
        self._alternatives: dict[Constraints, list[Constraints]] = {}
        self._last_match: dict[Combination, int] = {}
        self._patterns: dict[str, Pattern | None] = {}

    def reasons(self, reader: Node, writer: Node) -> Sequence[str]:
        """Return the reasons why the reader's schema may reject a value that the writer's schema
        allows.

        The result is empty if the schemas are compatible.
        """
        self.budget.spend()
        pair = reader, writer = self._unwrapped(reader), self._unwrapped(writer)
        if reader is ANYTHING or writer is NOTHING or pair in self._assumed:
            return ()
        if pair not in self._failures:
            assumed_count = len(self._assumed)
            self._assumed[pair] = None
            with self.budget.nested():
                found = [*dict.fromkeys(islice(self._compare(reader, writer), MAX_REASON_COUNT))]
            if not found:
                return ()
            # What was concluded in the meantime may rest on the assumption that has just failed.
            while len(self._assumed) > assumed_count:
                self._assumed.popitem()
            self._failures[pair] = found
        return self._failures[pair]

    def matches(self, pattern: str, name: str) -> bool:
        """Return whether the regular expression `pattern` matches any part of a property name.

        Matching takes linear time. A pattern that the matcher does not support, such as one that
        needs backtracking, never matches.
        """
        if pattern not in self._patterns:
            self.budget.spend(500 + len(pattern))
            try:
                self._patterns[pattern] = Pattern(f"(?s:.*)(?:{pattern})(?s:.*)")
            except PatternError:
                self._patterns[pattern] = None
        self.budget.spend(1 + len(name) // 10)
        if (compiled := self._patterns[pattern]) is None:
            return False
        pieces = compiled.match_in_pieces(name)
        while True:
            try:
                self.budget.spend(1 + next(pieces) // 10)
            except StopIteration as end:
                return bool(end.value)

    def _unwrapped(self, node: Node) -> Node:
        while isinstance(node, Combination) and node.keyword == "allOf" and len(node.parts) == 1:
            self.budget.spend()
            node = node.parts[0]
        return node

    def _compare(self, reader: Node, writer: Node) -> Iterable[str]:
        if isinstance(writer, Combination) and writer.keyword != "allOf":
            return self._compare_with_union(reader, writer)
        if isinstance(reader, Combination) and reader.keyword == "allOf":
            return (each for part in reader.parts for each in self.reasons(part, writer))
        if isinstance(writer, Combination):
            return self._compare_with_all(reader, writer)
        if isinstance(reader, Combination):
            return self._compare_union(reader, writer)
        return KeywordRules(self, reader, writer).reasons()

    def _compare_with_union(self, reader: Node, writer: Combination) -> Iterable[str]:
        """Return the incompatibilities when the writer's schema is an `anyOf` or a `oneOf`.

        The reader's schema must accept every branch of the writer's schema. If the reader has a
        `oneOf` and the writer an `anyOf`, a value could match several of the reader's branches. The
        schemas are then compatible only if one of those branches is itself a combination that
        accepts the whole `anyOf`.
        """
        if isinstance(reader, Constraints) or (reader.keyword, writer.keyword) != (
            "oneOf",
            "anyOf",
        ):
            return (each for part in writer.parts for each in self.reasons(reader, part))
        nested = (part for part in reader.parts if isinstance(self._unwrapped(part), Combination))
        self.budget.spend(len(reader.parts))
        if any(not self.reasons(part, writer) for part in nested):
            return ()
        problem = "A value of the writer's anyOf may match several branches of the reader's oneOf"
        return [reason("COMBINED_TYPE_CHANGED", problem, reader)]

    def _compare_with_all(self, reader: Node, writer: Combination) -> Sequence[str]:
        """Return the incompatibilities when the writer's schema is an `allOf`.

        The schemas are compatible if the reader's schema accepts any one part of the `allOf`, or
        accepts all parts merged into one schema.
        """
        # The lenient rules would take a property that another part declares for a new one.
        needs_all = self.is_lenient and isinstance(reader, Constraints) and reader.properties
        if not needs_all and any(not self.reasons(reader, part) for part in writer.parts):
            return ()
        if isinstance(reader, Combination) and self._has_matching_branch(reader, writer):
            return ()
        if writer not in self._merged:
            parts = reachable(writer, ["allOf"], self.budget)
            own = [part for part in parts if isinstance(part, Constraints)]
            self._merged[writer] = merged(own, self.budget)
        return self.reasons(reader, self._merged[writer])

    def _compare_union(self, reader: Combination, writer: Constraints) -> Sequence[str]:
        """Return the incompatibilities when the reader's schema is an `anyOf` or a `oneOf`.

        If no single branch accepts the writer's schema, each type or enum value that the writer
        allows may be accepted by a different branch.
        """
        if self._has_matching_branch(reader, writer):
            return ()
        if writer not in self._alternatives:
            self.budget.spend(len(writer.values or writer.types))
            self._alternatives[writer] = alternatives(writer)
        cases = self._alternatives[writer]
        if len(cases) != 1:
            return next(filter(None, (self.reasons(reader, case) for case in cases)), ())
        problem = f"No branch of the {reader.keyword} accepts the writer's {writer.location}"
        # A branch of the same type is probably the one that was changed, so its reasons help.
        details = [
            each
            for part in reader.parts
            for each in self.reasons(part, writer)[:3]
            if not each.startswith("TYPE_CHANGED") or isinstance(self._unwrapped(part), Combination)
        ]
        return [reason("COMBINED_TYPE_NARROWED", problem, reader), *details[:5]]

    def _has_matching_branch(self, reader: Combination, writer: Node) -> bool:
        # Starting at the previous match takes linear time for unions that are in the same order.
        start, count = self._last_match.get(reader, 0), len(reader.parts)
        for index in range(start, start + count):
            if not self.reasons(reader.parts[index % count], writer):
                self._last_match[reader] = index % count
                return True
        return False
