"""Computes the result of `re.search` without its exponential worst case.

A search is left to `re` if the pattern cannot backtrack much in a text of that length. Otherwise,
an automaton does the search. To agree with `re` on Unicode classes, flags and anchors, it is
built from the tree of `re`'s own parser, and asks `re` about each character and anchor.

No automaton can match backreferences, conditional groups, atomic groups or possessive repetition.
Patterns with those are always left to `re`, and so are patterns that are too large.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from re import _compiler, _parser  # type: ignore[attr-defined]  # `re` has no public syntax tree.
from typing import Any, Final, TypeAlias

from minikafka.regex.characters import Union
from minikafka.regex.errors import PatternError
from minikafka.regex.nodes import Anchor, Character, Choice, Node, Repeat, Sequence
from minikafka.regex.pattern import Automaton

_STEPS_PER_CHARACTER_MAX: Final = 1_000
_PROGRAM_MAX: Final = 100_000
_MANY: Final = 1 << 64
_ANY_TEXT: Final = Repeat(Character(Union([], is_negated=True)), 0, None)
_ALPHABETS: Final = int(re.ASCII | re.UNICODE)

_Positions: TypeAlias = Callable[[str], Iterable[int]]


def search(pattern: str, text: str) -> bool:
    """Return whether `re.search(pattern, text)` finds a match. Raises `re.error` if the pattern is
    invalid.
    """
    return bool(_searcher(pattern, 1 << (len(text) | 15).bit_length())(text))


@lru_cache(maxsize=1024)
def _searcher(pattern: str, length: int) -> Callable[[str], object]:
    """Return the function that searches texts of less than `length` characters."""
    compiled, tree = re.compile(pattern), _parser.parse(pattern)
    steps, _ = _backtracking(tree, length)
    is_anchored = (
        tree[:1].data == [(_parser.AT, _parser.AT_BEGINNING)] and not compiled.flags & re.MULTILINE
    )
    if steps * (1 if is_anchored else length) <= _STEPS_PER_CHARACTER_MAX * length:
        return compiled.search
    try:
        return linear_searcher(pattern, length)
    except PatternError:
        return compiled.search


def _backtracking(tree: Any, length: int) -> tuple[int, int]:
    """Return upper bounds for the steps that `re` takes to try `tree` at one position, and for the
    number of ways in which it can match there. Whatever follows is tried once for each way.
    """
    steps, ways = 1, 1
    for operator, argument in tree:
        match operator.name, argument:
            case "SUBPATTERN", (_, _, _, inner):
                own_steps, own_ways = _backtracking(inner, length)
            case "BRANCH", (_, branches):
                costs = [_backtracking(each, length) for each in branches]
                own_steps, own_ways = map(sum, zip(*costs, strict=True))
            case "ASSERT" | "ASSERT_NOT", (_, inner):
                own_steps, own_ways = _backtracking(inner, length)[0], 1
            case "MAX_REPEAT" | "MIN_REPEAT", (least, most, inner):
                inner_steps, inner_ways = _backtracking(inner, length)
                count = max(min(most, length), least)
                paths = inner_ways ** min(count, _MANY.bit_length())
                own_steps, own_ways = count * inner_steps * paths, (count - least + 1) * paths
            case _:
                own_steps, own_ways = 1, 1
        steps, ways = min(steps + ways * own_steps, _MANY), min(ways * own_ways, _MANY)
    return steps, ways


def linear_searcher(pattern: str, length: int) -> Callable[[str], bool]:
    """Return a function that searches texts of less than `length` characters in linear time. Raises
    `PatternError` if the pattern cannot be compiled to an automaton.
    """
    tree = first = _parser.parse(pattern)
    has_own_alphabet = False
    while first and first[0][0] is _parser.SUBPATTERN:
        _, added, _, first = first[0][1]
        has_own_alphabet |= bool(added & _ALPHABETS)
        if has_own_alphabet and first and first[0][0] is _parser.IN:
            # `re.search` looks for the start of `(?a:\W)` without the group's flag.
            raise PatternError("the result depends on an optimization of re", pattern)
    scanner = _Scanner(tree, tree.state.flags, length, is_backward=False)
    return lambda text: any(True for _ in scanner.positions(text))


class _Scanner:
    """Finds all positions of a text at which a match ends, in one pass. A backward scanner reads
    the text from its end, and so finds the positions at which a match starts.

    Each anchor and lookaround is a condition with a bit of its own. The positions at which it holds
    are computed before the pass, for a lookaround by another scanner.
    """

    def __init__(self, tree: Any, flags: int, length: int, *, is_backward: bool) -> None:
        self._length = length
        self._is_backward = is_backward
        self._conditions: list[_Positions] = []
        node = Sequence([_ANY_TEXT, self._sequence(tree, flags)])
        self._automaton = Automaton(node, _PROGRAM_MAX)

    def positions(self, text: str) -> Iterable[int]:
        holding = [0] * (len(text) + 1)
        for number, condition in enumerate(self._conditions):
            for position in condition(text):
                holding[position] |= 1 << number
        if self._is_backward:
            return (len(text) - end for end in self._automaton.ends(text[::-1], holding[::-1]))
        return self._automaton.ends(text, holding)

    def _sequence(self, tree: Any, flags: int) -> Node:
        parts = [self._node(operator, argument, flags) for operator, argument in tree]
        return Sequence(parts[::-1] if self._is_backward else parts)

    def _node(self, operator: Any, argument: Any, flags: int) -> Node:
        match operator.name, argument:
            case "LITERAL" | "NOT_LITERAL" | "ANY" | "IN", _:
                return Character(_Matched(_compile(operator, argument, flags)))
            case "AT" | "FAILURE", _:
                return self._anchor(partial(_starts, _compile(operator, argument, flags)))
            case "ASSERT" | "ASSERT_NOT", (direction, inner):
                found = _Scanner(inner, flags, self._length, is_backward=direction > 0).positions
                return self._anchor(found if operator.name == "ASSERT" else partial(_others, found))
            case "SUBPATTERN", (_, added, removed, inner):
                kept = flags & ~_ALPHABETS if added & _ALPHABETS else flags
                return self._sequence(inner, (kept | added) & ~removed)
            case "BRANCH", (_, branches):
                return Choice([self._sequence(each, flags) for each in branches])
            case "MAX_REPEAT" | "MIN_REPEAT", (least, most, inner):
                # All counts beyond the length of the text have the same effect.
                limit = most if most < self._length else None
                return Repeat(self._sequence(inner, flags), min(least, self._length), limit)
            case _:
                raise PatternError("unsupported operator", operator.name)

    def _anchor(self, condition: _Positions) -> Node:
        self._conditions.append(condition)
        return Anchor(1 << len(self._conditions) - 1)


class _Matched:
    """The set of the characters that a compiled pattern matches."""

    def __init__(self, pattern: re.Pattern[str]) -> None:
        self._pattern = pattern

    def has(self, character: str) -> bool:
        return self._pattern.match(character) is not None


def _compile(operator: Any, argument: Any, flags: int) -> re.Pattern[str]:
    """Compile one character class or anchor of a syntax tree."""
    tree = _parser.SubPattern(_parser.State(), [(operator, argument)])
    compiled: re.Pattern[str] = _compiler.compile(tree, flags)
    return compiled


def _starts(pattern: re.Pattern[str], text: str) -> Iterable[int]:
    return (found.start() for found in pattern.finditer(text))


def _others(positions: _Positions, text: str) -> Iterable[int]:
    excluded = set(positions(text))
    return (each for each in range(len(text) + 1) if each not in excluded)
