"""A search for the topics that patterns stand for, in pieces that hold nobody up."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.regex.pattern import Pattern
from minikafka.server.security.authorizer.rights import Right

if TYPE_CHECKING:
    from collections.abc import Collection, Generator, Sequence

    from minikafka.server.security.authorizer.caller import Caller

_PIECE_INSTRUCTIONS = 5_000
"""Of a pattern's program, in one turn: some two milliseconds."""


class PatternSearch:
    """One look at all topics that `caller` may describe, for all patterns of a group.

    `names_version` and `wall_ms` are from when it began.
    """

    __slots__ = ("_pieces", "caller", "found", "names_version", "wall_ms")

    def __init__(
        self,
        patterns: Collection[str],
        names: Sequence[str],
        caller: Caller,
        names_version: int,
        wall_ms: int,
    ) -> None:
        self.found: dict[str, list[str]] = {pattern: [] for pattern in patterns}
        self.caller = caller
        self.names_version = names_version
        self.wall_ms = wall_ms
        self._pieces = self._match_all(names)

    def advance(self) -> bool:
        """Do a piece of it; true when `found` is complete."""
        effort = 0
        for looked_at in self._pieces:
            effort += looked_at
            if effort >= _PIECE_INSTRUCTIONS:
                return False
        return True

    def _match_all(self, names: Sequence[str]) -> Generator[int, None, None]:
        for pattern, topics in self.found.items():
            compiled = Pattern(pattern)
            for name in names:
                is_match = yield from compiled.match_in_pieces(name)
                if is_match and self.caller.may(Right.DESCRIBE_TOPIC, name):
                    topics.append(name)
                yield len(name)
