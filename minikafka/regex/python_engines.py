"""Chooses between `re` and an automaton for a pattern in Python's syntax, and builds the automaton.

To agree with `re` on Unicode classes, flags and anchors, the automaton is built from the tree of
`re`'s own parser, and asks `re` about each character and anchor.
"""

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from re import _compiler, _parser  # type: ignore[attr-defined]  # `re` has no public syntax tree.
from typing import Any, Final

from minikafka.regex.ambiguity import is_unambiguous
from minikafka.regex.characters import Ranges, Union
from minikafka.regex.errors import PatternError
from minikafka.regex.nodes import (
    ANY_TEXT,
    Anchor,
    Assertion,
    Character,
    Choice,
    Node,
    Repeat,
    Sequence,
)
from minikafka.regex.pattern import Automaton

_STEPS_PER_CHARACTER_MAX: Final = 1_000
_PROGRAM_MAX: Final = 100_000
_EXACT_COUNT_MAX: Final = 100
_MANY: Final = 1 << 64
_ALPHABETS: Final = int(re.ASCII | re.UNICODE)
_ASCII: Final = "".join(map(chr, range(128)))
_NOT_ASCII: Final = "\x80"
"""The character that stands for all characters beyond ASCII in a `_Model`."""

type _Positions = Callable[[str], Iterable[int]]


def is_safe_for_re(pattern: str, length: int, *, is_ascii: bool) -> bool:
    """Return whether `re` is certain to be fast for texts of less than `length` characters. Raises
    `PatternError` if it may be slow and the pattern has an operator that automata lack.
    """
    tree = _parser.parse(pattern)
    is_anchored = bool(tree) and _is_text_start(tree[0][0], tree[0][1], tree.state.flags)
    steps = _backtracking(tree, length)[0] * (1 if is_anchored else length)
    return steps <= _STEPS_PER_CHARACTER_MAX * length or _is_linear(pattern, is_ascii)


@lru_cache(maxsize=1024)
def _is_linear(pattern: str, is_ascii: bool) -> bool:
    tree = _parser.parse(pattern)
    model = _Model().sequence(tree, tree.state.flags)
    return is_unambiguous(model, _ASCII if is_ascii else _ASCII + _NOT_ASCII)


def _is_text_start(operator: Any, argument: Any, flags: int) -> bool:
    return operator is _parser.AT and (
        argument is _parser.AT_BEGINNING_STRING
        or (argument is _parser.AT_BEGINNING and not flags & re.MULTILINE)
    )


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


class _Translator(ABC):
    """Translates the tree of `re`'s parser into the nodes of this package."""

    is_backward = False

    def sequence(self, tree: Any, flags: int) -> Node:
        parts = [self._node(operator, argument, flags) for operator, argument in tree]
        return Sequence(parts[::-1] if self.is_backward else parts)

    def _node(self, operator: Any, argument: Any, flags: int) -> Node:
        match operator.name, argument:
            case "LITERAL" | "NOT_LITERAL" | "ANY" | "IN" | "CATEGORY", _:
                return self._character(operator, argument, flags)
            case "AT" | "FAILURE" | "ASSERT" | "ASSERT_NOT", _:
                return self._condition(operator, argument, flags)
            case "SUBPATTERN", (_, added, removed, inner):
                kept = flags & ~_ALPHABETS if added & _ALPHABETS else flags
                return self.sequence(inner, (kept | added) & ~removed)
            case "BRANCH", (_, branches):
                return Choice([self.sequence(each, flags) for each in branches])
            case "MAX_REPEAT" | "MIN_REPEAT", (least, most, inner):
                return self._repeat(self.sequence(inner, flags), least, most)
            case _:
                raise PatternError("unsupported operator", operator.name)

    def _character(self, operator: Any, argument: Any, flags: int) -> Character:
        return Character(_Matched(_compile(operator, argument, flags)))

    @abstractmethod
    def _condition(self, operator: Any, argument: Any, flags: int) -> Node: ...

    @abstractmethod
    def _repeat(self, repeated: Node, least: int, most: int) -> Node: ...


class _Model(_Translator):
    """Builds an expression that has at least the paths which `re` tries for a pattern."""

    def _character(self, operator: Any, argument: Any, flags: int) -> Character:
        exact = super()._character(operator, argument, flags)
        items = argument if operator is _parser.IN else [(operator, argument)]
        is_ascii = not flags & re.IGNORECASE and all(
            (kind is _parser.LITERAL and value < len(_ASCII))
            or (kind is _parser.RANGE and value[1] < len(_ASCII))
            for kind, value in items
        )
        wider = Union([exact.characters, Ranges(_NOT_ASCII * 2)], is_negated=False)
        return exact if is_ascii else Character(wider)

    def _condition(self, operator: Any, argument: Any, flags: int) -> Node:
        if _is_text_start(operator, argument, flags):
            return Anchor(Assertion.TEXT_START)
        unknown = Anchor(0)
        if not operator.name.startswith("ASSERT"):
            return unknown
        direction, inner = argument
        if direction > 0:  # A lookahead is a detour that never leads to the end of the pattern.
            return Choice([Sequence([self.sequence(inner, flags), Character(Ranges())]), unknown])
        if _backtracking(inner, _MANY)[0] > _STEPS_PER_CHARACTER_MAX:
            return Choice([unknown, unknown])  # A slow lookbehind counts as an ambiguity.
        return unknown

    def _repeat(self, repeated: Node, least: int, most: int) -> Node:
        # The choice gives an empty body an instruction, so that its repetitions count as work.
        return Repeat(Choice([repeated]), least, most if most <= _EXACT_COUNT_MAX else None)


class _Scanner(_Translator):
    """Finds all positions of a text at which a match ends, in one pass. A backward scanner reads
    the text from its end, and so finds the positions at which a match starts.

    Each anchor and lookaround is a condition with a bit of its own. The positions at which it holds
    are computed before the pass, for a lookaround by another scanner.
    """

    def __init__(self, tree: Any, flags: int, length: int, *, is_backward: bool) -> None:
        self._length = length
        self.is_backward = is_backward
        self._conditions: list[_Positions] = []
        node = Sequence([ANY_TEXT, self.sequence(tree, flags)])
        self._automaton = Automaton(node, _PROGRAM_MAX)

    def positions(self, text: str) -> Iterable[int]:
        holding = [0] * (len(text) + 1)
        for number, condition in enumerate(self._conditions):
            for position in condition(text):
                holding[position] |= 1 << number
        if self.is_backward:
            return (len(text) - end for end in self._automaton.ends(text[::-1], holding[::-1]))
        return self._automaton.ends(text, holding)

    def _condition(self, operator: Any, argument: Any, flags: int) -> Node:
        if operator.name.startswith("ASSERT"):
            direction, inner = argument
            found = _Scanner(inner, flags, self._length, is_backward=direction > 0).positions
            self._conditions.append(found if operator.name == "ASSERT" else partial(_others, found))
        else:
            self._conditions.append(partial(_starts, _compile(operator, argument, flags)))
        return Anchor(1 << len(self._conditions) - 1)

    def _repeat(self, repeated: Node, least: int, most: int) -> Node:
        # All counts beyond the length of the text have the same effect.
        return Repeat(repeated, min(least, self._length), most if most < self._length else None)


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
