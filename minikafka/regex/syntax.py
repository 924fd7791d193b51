"""Parses a pattern in RE2 syntax (https://github.com/google/re2/wiki/Syntax) into a tree.

Like RE2, the parser rejects lookaround, backreferences, and possessive or nested repetition. The
error messages match those of RE2/J, which Kafka passes on to its clients.

A repetition is compiled once for each count, so the tree omits whatever would take time without
adding an instruction, such as `()` and `{1}`. Equal characters and classes share one object, which
the automaton tests only once in each step.
"""

import re
import sys

from minikafka.regex.characters import (
    CaseFolded,
    CharacterSet,
    Ranges,
    Union,
    perl_class,
    posix_class,
    unicode_class,
)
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

REPEAT_MAX = 1000
"""The largest count that a regular expression may use in the repetition operator `{n,m}`."""
DEPTH_MAX = 100
"""The maximum nesting depth of parentheses in a regular expression."""

_BOUNDS = re.compile(r"\{(0|[1-9][0-9]*)(?:(,)(0|[1-9][0-9]*)?)?\}")
_GROUP_NAME = re.compile(r"\(\?P?<([^>]*)>")
_FLAGS = re.compile(r"\(\?([imsU]*)(?:-([imsU]+))?([:)])")
_PERL_OPERATOR = re.compile(r"\(\?[imsU]*-?[imsU]*.?", re.DOTALL)
_OCTAL = re.compile(r"\\(0[0-7]{0,2}|[1-7][0-7]{1,2})")
_HEXADECIMAL = re.compile(r"\\x(?:([0-9A-Fa-f]{2})|\{([0-9A-Fa-f]+)\})")
_BAD_ESCAPE = re.compile(r"\\(?:x\{[0-9A-Fa-f]*|x[0-9A-Fa-f]?|).?", re.DOTALL)
_PLAIN = re.compile(r"[^\\.^$|()\[*+?{]+")
_PLAIN_IN_BRACKET = re.compile(r"[^\\\[\]-]+(?!-)")
_EMPTY = Sequence([])
_ANY = Character(Union([], is_negated=True))
_ANY_BUT_NEWLINE = Character(Union([Ranges("\n\n")], is_negated=True))
_CONTROL = {"a": "\a", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_ASSERTIONS = {
    "A": Assertion.TEXT_START,
    "z": Assertion.TEXT_END,
    "b": Assertion.WORD_BOUNDARY,
    "B": Assertion.NO_WORD_BOUNDARY,
}


class _Group:
    """A parenthesized group of a regular expression that is being parsed. It holds the completed
    alternatives and the current alternative.
    """

    __slots__ = ("branches", "flags_outside", "has_empty_branch", "sequence")

    def __init__(self, flags_outside: frozenset[str]) -> None:
        self.branches: list[Node] = []
        self.sequence: list[Node] = []
        self.flags_outside = flags_outside
        self.has_empty_branch = False

    def end_branch(self) -> None:
        parts = [each for each in self.sequence if each is not _EMPTY]
        if parts:
            self.branches.append(parts[0] if len(parts) == 1 else Sequence(parts))
        else:
            self.has_empty_branch = True
        self.sequence = []

    def close(self) -> Node:
        self.end_branch()
        if self.has_empty_branch:
            self.branches.append(_EMPTY)
        return self.branches[0] if len(self.branches) == 1 else Choice(self.branches)


def parse(pattern: str) -> Node:
    """Parse the regular expression `pattern` into a syntax tree. Raises `PatternError` if it is
    invalid.
    """
    return _Parser(pattern).parse()


class _Parser:
    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self._at = 0
        self._flags: frozenset[str] = frozenset()
        self._groups = [_Group(self._flags)]
        self._names: set[str] = set()
        # These map a character or an escape, and whether case is ignored, to its meaning.
        self._literals: dict[tuple[str, bool], Node] = {}
        self._classes: dict[tuple[str, bool], CharacterSet] = {}
        # The position of the immediately preceding repetition operator, or -1 if there is none.
        self._repetition_at = -1

    def parse(self) -> Node:
        pattern = self._pattern
        while self._at < len(pattern):
            character = pattern[self._at]
            if character in "*+?" or (character == "{" and _BOUNDS.match(pattern, self._at)):
                self._repeat()
                continue
            # RE2/J treats a brace that starts no count as a literal, but rejects a repetition
            # operator after it.
            self._repetition_at = self._at if character == "{" else -1
            if character == "(":
                self._open()
            elif character == ")":
                self._close()
            elif character == "|":
                self._groups[-1].end_branch()
                self._at += 1
            else:
                self._add_one(character)
        if len(self._groups) > 1:
            raise PatternError("missing closing )", pattern)
        return self._groups[0].close()

    def _add_one(self, character: str) -> None:
        """Parse the next literal, character class, escape sequence or anchor of the regular
        expression, and add it to the current alternative.
        """
        sequence = self._groups[-1].sequence
        if character == "[":
            sequence.append(Character(self._bracket()))
            return
        if character == "\\":
            self._escape(sequence)
            return
        if plain := _PLAIN.match(self._pattern, self._at):
            self._at = plain.end()
            sequence.extend(map(self._literal, plain.group()))
            return
        self._at += 1
        if character == ".":
            sequence.append(_ANY if "s" in self._flags else _ANY_BUT_NEWLINE)
        elif character == "^":
            sequence.append(
                Anchor(Assertion.LINE_START if "m" in self._flags else Assertion.TEXT_START)
            )
        elif character == "$":
            sequence.append(
                Anchor(Assertion.LINE_END if "m" in self._flags else Assertion.TEXT_END)
            )
        else:
            sequence.append(self._literal(character))

    # -- groups -----------------------------------------------------------------------------------

    def _open(self) -> None:
        pattern, start = self._pattern, self._at
        flags = self._flags
        if pattern.startswith("(?", start):
            named = _GROUP_NAME.match(pattern, start)
            set_flags = _FLAGS.match(pattern, start)
            if named:
                self._name(named)
                self._at = named.end()
            elif set_flags:
                on, off, end = set_flags.groups()
                self._at = set_flags.end()
                self._flags = (flags | frozenset(on)) - frozenset(off or "")
                if end == ")":
                    return  # The flags apply to the rest of the enclosing group.
            elif pattern.startswith(("(?P<", "(?<"), start):
                raise PatternError("invalid named capture", pattern[start:])
            else:
                where = _PERL_OPERATOR.match(pattern, start)
                assert where is not None, "the group being parsed must start with '(?'"
                raise PatternError("invalid or unsupported Perl syntax", where.group())
        else:
            self._at += 1
        if len(self._groups) > DEPTH_MAX:
            raise PatternError("expression nests too deeply", pattern)
        self._groups.append(_Group(flags))

    def _name(self, named: re.Match[str]) -> None:
        name = named.group(1)
        if not re.fullmatch(r"[0-9A-Za-z_]+", name):
            raise PatternError("invalid named capture", named.group(0))
        if name in self._names:
            raise PatternError("duplicate capture group name", name)
        self._names.add(name)

    def _close(self) -> None:
        if len(self._groups) == 1:
            raise PatternError("unexpected )", self._pattern)
        group = self._groups.pop()
        self._flags = group.flags_outside
        self._groups[-1].sequence.append(group.close())
        self._at += 1

    # -- repetition -------------------------------------------------------------------------------

    def _repeat(self) -> None:
        pattern, start = self._pattern, self._at
        bounds = _BOUNDS.match(pattern, start)
        self._at = bounds.end() if bounds else start + 1
        operator = pattern[start : self._at]
        if bounds:
            least = int(bounds.group(1))
            most = int(bounds.group(3)) if bounds.group(3) else None if bounds.group(2) else least
            if least > REPEAT_MAX or (most is not None and not least <= most <= REPEAT_MAX):
                raise PatternError("invalid repeat count", operator)
        else:
            least = 1 if operator == "+" else 0
            most = 1 if operator == "?" else None
        if pattern.startswith("?", self._at):
            self._at += 1  # A non-greedy operator makes no difference to a full match.
        if self._repetition_at >= 0:
            where = pattern[self._repetition_at : self._at]
            raise PatternError("invalid nested repetition operator", where)
        sequence = self._groups[-1].sequence
        if not sequence:
            raise PatternError("missing argument to repetition operator", pattern[start : self._at])
        if most == 0:
            sequence[-1] = _EMPTY
        elif sequence[-1] is not _EMPTY and (least, most) != (1, 1):
            sequence[-1] = Repeat(sequence[-1], least, most)
        self._repetition_at = start

    # -- characters -------------------------------------------------------------------------------

    def _literal(self, character: str) -> Node:
        key = character, "i" in self._flags
        if key not in self._literals:
            self._literals[key] = Character(self._folded(Ranges(character * 2)))
        return self._literals[key]

    def _shared(self, found: CharacterSet, start: int) -> CharacterSet:
        """Return the first class that was written like `found`, which began at `start`."""
        return self._classes.setdefault(
            (self._pattern[start : self._at], "i" in self._flags), found
        )

    def _folded(self, characters: CharacterSet) -> CharacterSet:
        return CaseFolded(characters) if "i" in self._flags else characters

    def _escape(self, sequence: list[Node]) -> None:
        pattern, start = self._pattern, self._at
        letter = pattern[start + 1 : start + 2]
        if letter in _ASSERTIONS and letter:
            self._at += 2
            sequence.append(Anchor(_ASSERTIONS[letter]))
        elif letter == "Q":
            end = pattern.find("\\E", start + 2)
            quoted = pattern[start + 2 : end if end >= 0 else None]
            self._at = start + 2 + len(quoted) + (2 if end >= 0 else 0)
            sequence.extend(self._literal(character) for character in quoted)
        else:
            found = self._class_escape()
            sequence.append(Character(found) if found else self._literal(self._one_escaped()))

    def _class_escape(self) -> CharacterSet | None:
        r"""Parse an escape for a character class, such as `\d` or `\pL`. Return None if the escape
        at the parser's position is of another kind.
        """
        pattern, start, fold = self._pattern, self._at, "i" in self._flags
        letter = pattern[start + 1 : start + 2]
        if letter in ("p", "P"):
            name = pattern[start + 2 : start + 3]
            self._at = start + 3
            if name == "{":
                end = pattern.find("}", start)
                if end < 0:
                    raise PatternError("invalid character class range", pattern[start:])
                name, self._at = pattern[start + 3 : end], end + 1
            found = unicode_class(name, is_negated=letter == "P", fold=fold) if name else None
            if found is None:
                raise PatternError("invalid character class range", pattern[start : self._at])
            return self._shared(found, start)
        found = perl_class(letter, fold=fold) if letter else None
        if found is None:
            return None
        self._at += 2
        return self._shared(found, start)

    def _one_escaped(self) -> str:
        """Parse an escape sequence and return the character that it represents."""
        pattern, start = self._pattern, self._at
        letter = pattern[start + 1 : start + 2]
        if not letter:
            raise PatternError("trailing backslash at end of expression")
        octal = _OCTAL.match(pattern, start)
        hexadecimal = _HEXADECIMAL.match(pattern, start)
        if octal:
            self._at = octal.end()
            return chr(int(octal.group(1), 8))
        if hexadecimal:
            self._at = hexadecimal.end()
            code = int(hexadecimal.group(1) or hexadecimal.group(2), 16)
            if code <= sys.maxunicode:
                return chr(code)
        elif letter in _CONTROL or not (letter.isascii() and letter.isalnum()):
            self._at += 2
            return _CONTROL.get(letter, letter)
        where = _BAD_ESCAPE.match(pattern, start)
        assert where is not None, "an escape sequence must start with a backslash"
        raise PatternError("invalid escape sequence", where.group())

    def _bracket(self) -> CharacterSet:
        """Parse a character class in square brackets."""
        pattern, start = self._pattern, self._at
        self._at += 1
        is_negated = pattern.startswith("^", self._at)
        self._at += is_negated
        first, classes, ranges = self._at, dict[CharacterSet, None](), list[str]()
        while self._at == first or not pattern.startswith("]", self._at):
            if self._at >= len(pattern):
                raise PatternError("missing closing ]", pattern[start:])
            if plain := _PLAIN_IN_BRACKET.match(pattern, self._at):
                self._at = plain.end()
                ranges += (character * 2 for character in plain.group())
            elif found := self._posix() or self._bracket_escape():
                classes[found] = None
            else:
                ranges.append(self._range(start))
        self._at += 1
        sets = [self._folded(Ranges(*ranges)), *classes]
        return self._shared(Union(sets, is_negated=is_negated), start)

    def _posix(self) -> CharacterSet | None:
        pattern, start = self._pattern, self._at
        if not pattern.startswith("[:", start) or (end := pattern.find(":]", start + 2)) < 0:
            return None
        self._at = end + 2
        found = posix_class(pattern[start + 2 : end], fold="i" in self._flags)
        if found is None:
            raise PatternError("invalid character class range", pattern[start : self._at])
        return self._shared(found, start)

    def _bracket_escape(self) -> CharacterSet | None:
        return self._class_escape() if self._pattern.startswith("\\", self._at) else None

    def _range(self, bracket_at: int) -> str:
        pattern, start = self._pattern, self._at
        first = last = self._one_in_bracket(bracket_at)
        if pattern.startswith("-", self._at) and not pattern.startswith("-]", self._at):
            self._at += 1
            last = self._one_in_bracket(bracket_at)
            if last < first:
                raise PatternError("invalid character class range", pattern[start : self._at])
        return first + last

    def _one_in_bracket(self, bracket_at: int) -> str:
        if self._at >= len(self._pattern):
            raise PatternError("missing closing ]", self._pattern[bracket_at:])
        character = self._pattern[self._at]
        if character == "\\":
            return self._one_escaped()
        self._at += 1
        return character
