"""The syntax tree of a regular expression.

The tree omits capture groups and greediness, because they do not affect whether a whole string
matches.
"""

from enum import IntFlag
from typing import NamedTuple

from minikafka.regex.characters import CharacterSet, Union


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
    """A regular expression node that matches one character from a set."""

    characters: CharacterSet


class Anchor(NamedTuple):
    """A regular expression node that matches the empty string where a condition such as `^`
    holds. `assertion` is the condition's bit, such as a member of `Assertion`.
    """

    assertion: int


class Sequence(NamedTuple):
    """A regular expression node that matches several subexpressions, one after the other."""

    parts: list[Node]


class Choice(NamedTuple):
    """A regular expression node that matches any one of several alternatives."""

    branches: list[Node]


class Repeat(NamedTuple):
    """A regular expression node that matches a subexpression from `least` to `most` times. If
    `most` is None, there is no upper limit.
    """

    repeated: Node
    least: int
    most: int | None


type Node = Character | Anchor | Sequence | Choice | Repeat

ANY_TEXT = Repeat(Character(Union([], is_negated=True)), 0, None)
"""The prefix that turns a match at the start of a text into a search."""
