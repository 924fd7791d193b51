"""The syntax tree of a pattern.

It omits captures and greediness, which do not affect a full match.
"""

from __future__ import annotations

from enum import IntFlag
from typing import NamedTuple, TypeAlias

from minikafka.server.regex.characters import CharacterSet


class Assertion(IntFlag):
    r"""The zero-width conditions that can hold between two characters, as tested by `^`, `$` and
    `\b`.
    """

    TEXT_START = 1
    TEXT_END = 2
    LINE_START = 4
    LINE_END = 8
    WORD_BOUNDARY = 16
    NO_WORD_BOUNDARY = 32


class Character(NamedTuple):
    """Matches one character from a set."""

    characters: CharacterSet


class Anchor(NamedTuple):
    """Matches the empty string at a position where a zero-width condition holds."""

    assertion: Assertion


class Sequence(NamedTuple):
    """Matches several nodes, one after the other."""

    parts: list[Node]


class Choice(NamedTuple):
    """Matches any one of several alternatives."""

    branches: list[Node]


class Repeat(NamedTuple):
    """Matches a node from `least` to `most` times. If `most` is None, there is no upper limit."""

    repeated: Node
    least: int
    most: int | None


Node: TypeAlias = Character | Anchor | Sequence | Choice | Repeat
