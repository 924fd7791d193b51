"""A compiled pattern: a nondeterministic automaton, made deterministic as far as texts need it.

A text costs one step for each character, whatever the pattern: a step looks at every instruction at
most once, and one that was taken before is looked up.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import NamedTuple

from minikafka.server.regex.characters import CharacterSet
from minikafka.server.regex.errors import PatternError
from minikafka.server.regex.nodes import At, Character, Choice, Node, Place, Repeat, Sequence
from minikafka.server.regex.syntax import parse

PROGRAM_MAX = 2_500
"""Instructions; each character of a text costs a look at all of them at the most."""
REMEMBERED_MAX = 1 << 18
"""Instructions in remembered states, before these are forgotten."""
_WORD = frozenset("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz")


class _Instruction(NamedTuple):
    """Go on at `after`, all of them at once: behind a character of `characters`, or at a `place`.

    With neither there is no condition. `after` may be empty: the text has matched.
    """

    after: tuple[int, ...]
    characters: CharacterSet | None = None
    place: Place | None = None


class Pattern:
    """A regular expression of RE2, for whole texts."""

    __slots__ = ("_has_places", "_program", "_remembered", "_start", "_steps")

    def __init__(self, pattern: str) -> None:
        """Raises `PatternError`."""
        compiled = _Compiler(pattern)
        self._program = compiled.program
        self._start = frozenset((compiled.start,))
        self._has_places = any(each.place is not None for each in self._program)
        # (state, place, next character or "" at the end) -> the state behind it
        self._steps: dict[tuple[frozenset[int], Place, str], frozenset[int]] = {}
        self._remembered = 0

    def matches(self, text: str) -> bool:
        """Whether all of `text` is what the pattern says."""
        pieces = self.match_in_pieces(text)
        while True:
            try:
                next(pieces)
            except StopIteration as end:
                return bool(end.value)

    def match_in_pieces(self, text: str) -> Generator[int, None, bool]:
        """As `matches`, for who must not be held up: a large pattern may take a millisecond for one
        character. Yields after each such step how many instructions it has looked at.
        """
        state, before, place = self._start, "", Place(0)
        for character in (*text, ""):
            if self._has_places:
                place = _place(before, character)
            step = (state, place, character)
            following = self._steps.get(step)
            if following is None:
                following, effort = self._take(*step)
                yield effort
            if not following:
                return False
            state, before = following, character
        return True

    def _take(
        self, state: frozenset[int], place: Place, character: str
    ) -> tuple[frozenset[int], int]:
        """The state behind `character`; at the end of the text, not empty if it matches. And how
        many instructions were looked at."""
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
            elif wanted is None or wanted & place:
                pending.extend(each for each in after if each not in seen)
                seen.update(after)
        found = frozenset(following)
        self._remembered += len(found) + 1
        if self._remembered > REMEMBERED_MAX:
            self._steps.clear()
            self._remembered = len(found) + 1
        self._steps[state, place, character] = found
        return found, len(seen)


class _Compiler:
    """Writes a program from its end to its start."""

    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self.program: list[_Instruction] = []
        self.start = self._add(parse(pattern), self._emit(_Instruction(())))

    def _emit(self, instruction: _Instruction) -> int:
        if len(self.program) >= PROGRAM_MAX:
            raise PatternError("expression too large", self._pattern)
        self.program.append(instruction)
        return len(self.program) - 1

    def _add(self, node: Node, after: int) -> int:
        """Put `node` before the instruction `after`; returns where it begins."""
        match node:
            case Character(characters):
                return self._emit(_Instruction((after,), characters))
            case At(place):
                return self._emit(_Instruction((after,), place=place))
            case Sequence(parts):
                for part in reversed(parts):
                    after = self._add(part, after)
                return after
            case Choice(branches):
                return self._emit(_Instruction(tuple(self._add(each, after) for each in branches)))
            case Repeat(repeated, least, most):
                return self._add_repeat(repeated, least, most, after)

    def _add_repeat(self, repeated: Node, least: int, most: int | None, after: int) -> int:
        start = after
        if most is None:
            loop = self._emit(_Instruction(()))
            body = self._add(repeated, loop)
            self.program[loop] = _Instruction((body, after))
            start, least = (body, least - 1) if least else (loop, 0)
        else:
            for _ in range(most - least):
                start = self._emit(_Instruction((self._add(repeated, start), after)))
        for _ in range(least):
            start = self._add(repeated, start)
        return start


def _place(before: str, behind: str) -> Place:
    """What is true between two characters; "" stands for the end of the text on that side."""
    is_boundary = (before in _WORD) != (behind in _WORD)
    place = Place.WORD_BOUNDARY if is_boundary else Place.NO_WORD_BOUNDARY
    if not before:
        place |= Place.TEXT_START | Place.LINE_START
    elif before == "\n":
        place |= Place.LINE_START
    if not behind:
        place |= Place.TEXT_END | Place.LINE_END
    elif behind == "\n":
        place |= Place.LINE_END
    return place
