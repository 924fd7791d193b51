"""Compiles a regular expression to a nondeterministic automaton, which is made deterministic
lazily.

Matching takes one step per character for any expression. A step visits each of the automaton's
instructions at most once, and its result is cached.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import NamedTuple

from minikafka.regex.characters import CharacterSet
from minikafka.regex.errors import PatternError
from minikafka.regex.nodes import (
    Anchor,
    Assertion,
    Character,
    Choice,
    Node,
    Repeat,
    Sequence,
)
from minikafka.regex.syntax import parse

PROGRAM_MAX = 2_500
"""The maximum number of instructions in a compiled regular expression. This limit bounds the work
for each character of the text.
"""
CACHED_INSTRUCTIONS_MAX = 1 << 18
"""The size limit of a pattern's cache of automaton states, counted in instructions. The cache is
cleared when it exceeds this limit.
"""
_WORD = frozenset("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz")


class Instruction(NamedTuple):
    """One instruction of a compiled regular expression. Matching continues at all instructions
    whose indexes are in `after`.

    If `characters` is set, the instruction consumes one character from that set. If `assertion` is
    set, that zero-width condition must hold. An empty `after` marks the end of the expression.
    """

    after: tuple[int, ...]
    characters: CharacterSet | None = None
    assertion: int | None = None


class Automaton:
    """The automaton for a syntax tree. Its states are computed when a text first reaches them."""

    __slots__ = ("_cached_max", "_cached_size", "_program", "_roles", "_start", "_states", "_steps")

    def __init__(self, tree: Node, program_max: int, pattern: str = "") -> None:
        """Compile `tree`. Raises `PatternError`, which quotes `pattern`, if that takes more than
        `program_max` instructions.
        """
        compiled = Compiler(tree, program_max, pattern)
        self._program, self._roles = compiled.program, compiled.roles
        self._start = frozenset((compiled.start,))
        # Maps (state, conditions, next character or "" at the end) to the next state.
        self._steps: dict[tuple[frozenset[int], int, str], frozenset[int]] = {}
        # Equal states share one object, so that a lookup need not compare their contents.
        self._states: dict[frozenset[int], frozenset[int]] = {}
        self._cached_size = 0
        self._cached_max = CACHED_INSTRUCTIONS_MAX

    def limit_cache(self, instruction_count: int) -> None:
        """Keep the cache of states within this size, and within `CACHED_INSTRUCTIONS_MAX`."""
        self._cached_max = min(instruction_count, CACHED_INSTRUCTIONS_MAX)
        self._make_room(0)

    def _make_room(self, size: int) -> None:
        """Count an entry that is about to be cached, and clear the cache if it does not fit."""
        self._cached_size += size
        if self._cached_size > self._cached_max:
            self._steps.clear()
            self._states.clear()
            self._cached_size = size

    def ends(self, text: str, conditions: list[int]) -> Iterator[int]:
        """Yield the length of each prefix of `text` that matches. `conditions` holds the bits of
        the zero-width conditions at each position, including the end of the text.
        """
        state = self._start
        for position, holding in enumerate(conditions):
            if self._step(state, holding, ""):
                yield position
            state = self._step(state, holding, text[position : position + 1])

    def _step(self, state: frozenset[int], assertion: int, character: str) -> frozenset[int]:
        following = self._steps.get((state, assertion, character))
        return (
            self._compute_step(state, assertion, character)[0] if following is None else following
        )

    def _compute_step(
        self, state: frozenset[int], assertion: int, character: str
    ) -> tuple[frozenset[int], int]:
        """Compute and cache the state that the regular expression's automaton reaches from `state`
        by reading `character`.

        Return that state and the number of instructions that were visited. At the end of the text,
        `character` is "", and a non-empty state means that the text has matched.
        """
        program, pending, seen = self._program, list(state), set(state)
        following: set[int] = set()
        hits: dict[CharacterSet, bool] = {}
        while pending:
            number = pending.pop()
            after, characters, wanted = program[number]
            if characters is not None:
                if character and characters not in hits:
                    hits[characters] = characters.has(character)
                if character and hits[characters]:
                    following.update(after)
            elif not after:
                if not character:
                    following.add(number)
            elif wanted is None or wanted & assertion:
                pending.extend(each for each in after if each not in seen)
                seen.update(after)
        found = self._without_redundant(following)
        self._make_room(len(found) + 1)
        found = self._steps[state, assertion, character] = self._states.setdefault(found, found)
        return found, len(seen)

    def _without_redundant(self, numbers: set[int]) -> frozenset[int]:
        """Drop each instruction whose counterpart with more repetitions left is present too, as
        that matches the same texts and more. Nested counts would otherwise multiply a state's size.
        """
        taken: set[object] = set()
        for number in sorted((each for each in numbers if each in self._roles), reverse=True):
            if not taken.isdisjoint(self._roles[number]):
                numbers.remove(number)
            taken.update(self._roles[number])
        return frozenset(numbers)


class Pattern(Automaton):
    """A compiled RE2 regular expression that is matched against whole strings."""

    __slots__ = ("_has_assertions",)

    def __init__(self, pattern: str) -> None:
        """Compile the regular expression `pattern`. Raises `PatternError` if it is invalid or too
        large.
        """
        super().__init__(parse(pattern), PROGRAM_MAX, pattern)
        self._has_assertions = any(each.assertion is not None for each in self._program)

    def matches(self, text: str) -> bool:
        """Return whether the pattern matches all of `text`."""
        pieces = self.match_in_pieces(text)
        while True:
            try:
                next(pieces)
            except StopIteration as end:
                return bool(end.value)

    def match_in_pieces(self, text: str) -> Generator[int, None, bool]:
        """Return whether the regular expression matches all of `text`, as a generator that lets the
        caller pause.

        A large expression can take a millisecond per character. After each character whose
        transition was not cached, the generator yields the number of automaton instructions that it
        visited.
        """
        state, before, assertion = self._start, "", Assertion(0)
        for character in (*text, ""):
            if self._has_assertions:
                assertion = _assertions_between(before, character)
            step = (state, assertion, character)
            following = self._steps.get(step)
            if following is None:
                following, effort = self._compute_step(*step)
                yield effort
            if not following:
                return False
            state, before = following, character
        return True


class Compiler:
    """Compiles a regular expression into automaton instructions, working backwards from the end of
    the expression.

    A repetition such as `x{1,9}` becomes copies of its body. The corresponding instructions of the
    optional copies share a value in `roles`, and a higher index has more repetitions left.
    """

    def __init__(self, tree: Node, program_max: int, pattern: str) -> None:
        self._program_max = program_max
        self._pattern = pattern
        self.program: list[Instruction] = []
        self.roles: dict[int, list[object]] = {}
        self.start = self._add(tree, self._emit(Instruction(())))

    def _emit(self, instruction: Instruction) -> int:
        if len(self.program) >= self._program_max:
            raise PatternError("expression too large", self._pattern)
        self.program.append(instruction)
        return len(self.program) - 1

    def _add(self, node: Node, after: int) -> int:
        """Compile the regular expression node `node` into instructions that continue at index
        `after` once the node has matched.

        Return the index of the instruction at which matching the node starts.
        """
        match node:
            case Character(characters):
                return self._emit(Instruction((after,), characters))
            case Anchor(assertion):
                return self._emit(Instruction((after,), assertion=assertion))
            case Sequence(parts):
                for part in reversed(parts):
                    after = self._add(part, after)
                return after
            case Choice(branches):
                return self._emit(Instruction(tuple(self._add(each, after) for each in branches)))
            case Repeat(repeated, least, most):
                return self._add_repeat(repeated, least, most, after)

    def _add_repeat(self, repeated: Node, least: int, most: int | None, after: int) -> int:
        start = after
        if most is None:
            loop = self._emit(Instruction(()))
            body = self._add(repeated, loop)
            self.program[loop] = Instruction((body, after))
            start, least = (body, least - 1) if least else (loop, 0)
        else:
            repetition = object()
            for _ in range(most - least):
                first = len(self.program)
                start = self._emit(Instruction((self._add(repeated, start), after)))
                for number in range(first, start + 1):
                    self.roles.setdefault(number, []).append((repetition, number - first))
        for _ in range(least):
            following, start = start, self._add(repeated, start)
            if start == following:
                break  # An empty expression adds no instructions, so no limit would end the loop.
        return start


def _assertions_between(before: str, after: str) -> Assertion:
    """Return the zero-width conditions, such as a word boundary, that hold between two characters.

    An empty string stands for the start or the end of the text.
    """
    is_boundary = (before in _WORD) != (after in _WORD)
    assertion = Assertion.WORD_BOUNDARY if is_boundary else Assertion.NO_WORD_BOUNDARY
    if not before:
        assertion |= Assertion.TEXT_START | Assertion.LINE_START
    elif before == "\n":
        assertion |= Assertion.LINE_START
    if not after:
        assertion |= Assertion.TEXT_END | Assertion.LINE_END
    elif after == "\n":
        assertion |= Assertion.LINE_END
    return assertion
