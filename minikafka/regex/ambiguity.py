"""Decides whether a backtracking engine takes linear time for a regular expression.

Such an engine follows every path through the expression's automaton. If no text leads to the same
instruction on two paths, it visits each instruction at most once for each position of the text.
"""

from itertools import combinations, product

from minikafka.regex.compiler import Compiler, Instruction
from minikafka.regex.errors import PatternError
from minikafka.regex.nodes import ANY_TEXT, Assertion, Node, Sequence
from minikafka.regex.pattern import PROGRAM_MAX

_WORK_MAX = 100_000


def is_unambiguous(tree: Node, alphabet: str) -> bool:
    """Return whether no two paths meet when `tree` is searched in a text over `alphabet`.

    The result is also False if the proof takes too long. All conditions except the start of the
    text are assumed to hold anywhere.
    """
    try:
        compiled = Compiler(Sequence([ANY_TEXT, tree]), PROGRAM_MAX)
        compiled.run()
        _Paths(compiled.program, alphabet).explore(compiled.start)
    except _AmbiguousError, PatternError:
        return False
    return True


class _AmbiguousError(Exception):
    """Raised when two paths meet, or when the search for such paths is given up."""


class _Paths:
    """Visits the pairs of instructions at which two paths can read the same character."""

    def __init__(self, program: list[Instruction], alphabet: str) -> None:
        self._program = program
        self._work = 0
        self._pending: list[tuple[int, int]] = []
        self._seen: set[tuple[int, int]] = set()
        # The copies of a repeated expression share their character sets.
        sets = {each.characters for each in program if each.characters is not None}
        self._spend(len(sets) * len(alphabet))
        members = {each: frozenset(filter(each.has, alphabet)) for each in sets}
        self._readers = {
            number: members[each.characters]
            for number, each in enumerate(program)
            if each.characters is not None
        }

    def explore(self, start: int) -> None:
        following = {number: self._next(self._program[number].after[0]) for number in self._readers}
        for readers, _ in (self._next(start, is_start=True), *following.values()):
            for pair in combinations(readers, 2):
                self._add(*pair)
        skip = max(self._readers)  # The start of the expression is compiled last.
        while self._pending:
            first, second = self._pending.pop()
            (ours, we_match), (theirs, they_match) = following[first], following[second]
            # The engine never returns from a path that is certain to match, and it skips a
            # character only after all other paths have failed.
            if we_match and (they_match or second == skip):
                continue
            if not ours.isdisjoint(theirs):
                raise _AmbiguousError
            for pair in product(ours, theirs):
                self._add(*pair)

    def _add(self, first: int, second: int) -> None:
        self._spend(1)
        pair = (min(first, second), max(first, second))
        is_new = first != second and pair not in self._seen
        if is_new and not self._readers[first].isdisjoint(self._readers[second]):
            self._seen.add(pair)
            self._pending.append(pair)

    def _next(self, start: int, *, is_start: bool = False) -> tuple[set[int], bool]:
        """Return the instructions that can read the next character after `start`, and whether the
        expression matches from there without any condition.
        """
        seen: set[int] = set()
        pending, is_match = [(start, True)], False
        while pending:
            number, is_certain = pending.pop()
            if number in seen:
                raise _AmbiguousError
            seen.add(number)
            after, characters, assertion = self._program[number]
            is_match |= is_certain and not after
            if characters is None and (is_start or assertion != Assertion.TEXT_START):
                pending += [(each, is_certain and assertion is None) for each in after]
        self._spend(len(seen))
        return {number for number in seen if number in self._readers}, is_match

    def _spend(self, work: int) -> None:
        self._work += work
        if self._work > _WORK_MAX:
            raise _AmbiguousError
