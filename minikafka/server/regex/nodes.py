"""What a pattern says, as a tree. Captures and greed are left out: they decide no match."""

from __future__ import annotations

from enum import IntFlag
from typing import NamedTuple, TypeAlias

from minikafka.server.regex.characters import CharacterSet


class Place(IntFlag):
    """What is true between two characters: `^`, `$`, `\\b` and the like ask for one of these."""

    TEXT_START = 1
    TEXT_END = 2
    LINE_START = 4
    LINE_END = 8
    WORD_BOUNDARY = 16
    NO_WORD_BOUNDARY = 32


class Character(NamedTuple):
    """One character of a set."""

    characters: CharacterSet


class At(NamedTuple):
    """No character, but a certain place."""

    place: Place


class Sequence(NamedTuple):
    """One after the other."""

    parts: list[Node]


class Choice(NamedTuple):
    """One of several."""

    branches: list[Node]


class Repeat(NamedTuple):
    """The same `least` to `most` times; None: any number of times."""

    repeated: Node
    least: int
    most: int | None


Node: TypeAlias = Character | At | Sequence | Choice | Repeat
