"""Compiles a syntax tree into the instructions of a nondeterministic automaton."""

from collections.abc import Generator, Iterator
from typing import NamedTuple

from minikafka.regex.characters import CharacterSet
from minikafka.regex.errors import PatternError
from minikafka.regex.nodes import Anchor, Character, Choice, Node, Repeat, Sequence

_INSTRUCTIONS_PER_PIECE = 250
_EFFORT_PER_PIECE = 4 * _INSTRUCTIONS_PER_PIECE
"""Compiling an instruction takes about as long as running four."""


class Instruction(NamedTuple):
    """One instruction of a compiled regular expression. Matching continues at all instructions
    whose indexes are in `after`.

    If `characters` is set, the instruction consumes one character from that set. If `assertion` is
    set, that zero-width condition must hold. An empty `after` marks the end of the expression.
    """

    after: tuple[int, ...]
    characters: CharacterSet | None = None
    assertion: int | None = None


class Compiler:
    """Compiles a regular expression into automaton instructions, working backwards from the end of
    the expression.

    A repetition such as `x{1,9}` becomes copies of its body. The corresponding instructions of the
    optional copies share a value in `roles`, and a higher index has more repetitions left.
    """

    def __init__(self, tree: Node, program_max: int, pattern: str = "") -> None:
        """Check the size of `tree`. Raises `PatternError`, which quotes `pattern`, if it needs more
        than `program_max` instructions.
        """
        self.instruction_count = _instruction_count(tree)
        if self.instruction_count > program_max:
            raise PatternError("expression too large", pattern)
        self.program = [Instruction(())]
        self.roles: dict[int, list[object]] = {}
        self.start = 0
        self._tree = tree
        self._pause_at = _INSTRUCTIONS_PER_PIECE

    def run(self) -> None:
        """Set `program`, `roles` and `start`."""
        for _ in self.run_in_pieces():
            pass

    def run_in_pieces(self) -> Iterator[int]:
        """Work like `run`, but yield the effort of each piece, so that the caller can pause."""
        self.start = yield from self._add(self._tree, 0)
        assert len(self.program) == self.instruction_count, "the size must have been predicted"

    def _emit(self, instruction: Instruction) -> int:
        self.program.append(instruction)
        return len(self.program) - 1

    def _add(self, node: Node, after: int) -> Generator[int, None, int]:
        """Compile the regular expression node `node` into instructions that continue at index
        `after` once the node has matched.

        Return the index of the instruction at which matching the node starts.
        """
        if len(self.program) >= self._pause_at:
            self._pause_at += _INSTRUCTIONS_PER_PIECE
            yield _EFFORT_PER_PIECE
        match node:
            case Character(characters):
                return self._emit(Instruction((after,), characters))
            case Anchor(assertion):
                return self._emit(Instruction((after,), assertion=int(assertion)))
            case Sequence(parts):
                for part in reversed(parts):
                    after = yield from self._add(part, after)
                return after
            case Choice(branches):
                starts = []
                for branch in branches:
                    starts.append((yield from self._add(branch, after)))  # noqa: PERF401  # It yields.
                return self._emit(Instruction(tuple(starts)))
            case Repeat():
                return (yield from self._add_repeat(node, after))

    def _add_repeat(self, node: Repeat, after: int) -> Generator[int, None, int]:
        (repeated, least, most), start = node, after
        if most is None:
            loop = self._emit(Instruction(()))
            body = yield from self._add(repeated, loop)
            self.program[loop] = Instruction((body, after))
            start, least = (body, least - 1) if least else (loop, 0)
        else:
            repetition = object()
            for _ in range(most - least):
                first = len(self.program)
                body = yield from self._add(repeated, start)
                start = self._emit(Instruction((body, after)))
                if most - least > 1:  # A single copy has no counterparts.
                    for number in range(first, start + 1):
                        self.roles.setdefault(number, []).append((repetition, number - first))
        for _ in range(least):
            following, start = start, (yield from self._add(repeated, start))
            if start == following:
                break  # An empty expression adds no instructions, so no limit would end the loop.
        return start


def _instruction_count(tree: Node) -> int:
    """Return the size of the program for `tree`, without writing out its repetitions."""
    count, pending = 1, [([tree], 1)]
    while pending:
        nodes, copies = pending.pop()
        for node in nodes:
            if type(node) is Sequence:
                pending.append((node.parts, copies))
            elif type(node) is Repeat:
                repeated, least, most = node
                count += copies * (1 if most is None else most - least)
                pending.append(([repeated], copies * (max(least, 1) if most is None else most)))
            else:
                count += copies
                if type(node) is Choice:
                    pending.append((node.branches, copies))
    return count
