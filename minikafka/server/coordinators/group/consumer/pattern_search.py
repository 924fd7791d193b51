"""Matches topic names against subscription patterns in steps that do not block the event loop."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.regex.pattern import Pattern
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from collections.abc import Collection, Generator, Sequence

    from minikafka.server.security.authorizer.caller import Caller

_PIECE_INSTRUCTIONS = 5_000
"""The number of regular expression instructions to run per step, which takes about 2 ms."""


class PatternSearch:
    """An incremental search for the topics that match a consumer group's regular expressions.

    Only topics that the client `caller` may describe are included. `names_version` is the version
    of the cluster's topic list when the search started, and `wall_ms` is the start time.
    """

    __slots__ = ("_pieces", "caller", "found", "must_repeat", "names_version", "wall_ms")

    def __init__(
        self,
        patterns: Collection[str],
        names: Sequence[str],
        caller: Caller,
        names_version: int,
        wall_ms: int,
    ) -> None:
        self.found: dict[str, list[str]] = {}
        """The topics of each finished pattern, until the coordinator takes them to store them."""
        self.must_repeat = False
        self.caller = caller
        self.names_version = names_version
        self.wall_ms = wall_ms
        self._pieces = self._match_all(patterns, names)

    def advance(self) -> bool:
        """Match the next few topic names against the group's regular expressions, and return
        whether the search is complete.
        """
        effort = 0
        for instruction_count in self._pieces:
            effort += instruction_count
            if effort >= _PIECE_INSTRUCTIONS:
                return False
        return True

    def _match_all(
        self, patterns: Collection[str], names: Sequence[str]
    ) -> Generator[int, None, None]:
        for pattern in patterns:
            compiled, topics = Pattern(pattern), []
            for name in names:
                is_match = yield from compiled.match_in_pieces(name)
                if is_match and self.caller.may(Permission.DESCRIBE_TOPIC, name):
                    topics.append(name)
                yield len(name)
            self.found[pattern] = topics
