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
_SHARED_CACHE_INSTRUCTIONS = 1 << 19
"""The cache size that a broker's running searches share equally. It takes 10 to 35 MB."""


class PatternSearch:
    """An incremental search for the topics that match a consumer group's regular expressions.

    Only topics that the client `caller` may describe are included. `names_version` is the version
    of the cluster's topic list when the search started, and `wall_ms` is the start time.
    `running` holds the current pattern of each search that is running on this broker.
    """

    __slots__ = ("_pieces", "caller", "found", "must_repeat", "names_version", "wall_ms")

    def __init__(
        self,
        patterns: Collection[str],
        names: Sequence[str],
        caller: Caller,
        names_version: int,
        wall_ms: int,
        running: set[Pattern],
    ) -> None:
        self.found: dict[str, list[str]] = {}
        """The topics of each finished pattern, until the coordinator takes them to store them."""
        self.must_repeat = False
        self.caller = caller
        self.names_version = names_version
        self.wall_ms = wall_ms
        # The generator does not refer to this object, so an abandoned search is freed at once.
        self._pieces = _match_all(patterns, names, caller, self.found, running)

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
    patterns: Collection[str],
    names: Sequence[str],
    caller: Caller,
    found: dict[str, list[str]],
    running: set[Pattern],
) -> Generator[int, None, None]:
    for pattern in patterns:
        compiled, topics = Pattern(pattern), []
        running.add(compiled)
        try:
            for name in names:
                compiled.limit_cache(_SHARED_CACHE_INSTRUCTIONS // len(running))
                is_match = yield from compiled.match_in_pieces(name)
                if is_match and caller.may(Permission.DESCRIBE_TOPIC, name):
                    topics.append(name)
                yield len(name)
        finally:
            running.remove(compiled)
        found[pattern] = topics
