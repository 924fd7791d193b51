"""Translates Java regular expressions (java.util.regex.Pattern) to Python's `re` syntax.

The two syntaxes are mostly the same. This module translates `\\p{…}`, `\\Q…\\E`, `\\z`, `\\h`,
named groups, inline flags, nested and intersected character classes, and line terminators.
The flags `U` and `d`, and properties of scripts or blocks such as `\\p{IsLatin}`, are errors.
"""

import re
import sys
from functools import cache
from itertools import groupby
from typing import Final
from unicodedata import category

_POSIX: Final = {
    "Lower": "a-z",
    "Upper": "A-Z",
    "ASCII": r"\x00-\x7f",
    "Alpha": "a-zA-Z",
    "Digit": "0-9",
    "Alnum": "a-zA-Z0-9",
    "Punct": r"!-/:-@\[-`{-~",
    "Graph": "!-~",
    "Print": " -~",
    "Blank": r" \t",
    "Cntrl": r"\x00-\x1f\x7f",
    "XDigit": "0-9a-fA-F",
    "Space": r"\s",
}
_CATEGORIES: Final = {"Letter": "L", "Lowercase": "Ll", "Uppercase": "Lu", "Digit": "Nd"}
_CLASS_ESCAPES: Final = {
    "d": r"\d",
    "s": r"\s",
    "w": r"\w",
    "h": r" \t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000",
    "v": r"\n-\r\x85\u2028\u2029",
}
_LINE_ENDS: Final = r"\n\r\x85\u2028\u2029"
_END: Final = rf"(?=(?:\r\n|[{_LINE_ENDS}])?\Z)"
_ANCHORS: Final = {r"\z": r"\Z", r"\Z": _END, "$": _END}

_QUOTED: Final = re.compile(r"\\Q(.*?)(?:\\E|\Z)|\\.", re.DOTALL)
_NAMED_CLASS: Final = re.compile(r"\\([pP])(?:\{(\w+)\}|(\w))|\\([dDsSwWhHvV])")
_CHARACTER: Final = re.compile(r"\\x[0-9a-fA-F]{2}|\\u[0-9a-fA-F]{4}|\\.|.", re.DOTALL)
_FLAGS: Final = re.compile(r"\(\?([a-zA-Z]*(?:-[a-zA-Z]+)?)([:)])")
_GROUP_NAME: Final = re.compile(r"(\(\?|\\k)<([a-zA-Z][a-zA-Z0-9]*)>")


def compile_java(pattern: str) -> re.Pattern[str]:
    """Compile a regular expression that is written in Java's syntax. Raises `re.error` if it is
    invalid or cannot be translated to Python's syntax.
    """
    unquoted = _QUOTED.sub(lambda m: m[0] if m[1] is None else re.escape(m[1]), pattern)
    translator = _Translator(unquoted)
    try:
        translated = translator.alternatives()
        if translator.take(")"):
            raise re.error("unmatched closing parenthesis")
        return re.compile(translated, re.ASCII)
    except RecursionError:
        raise re.error("the expression is nested too deeply") from None
    except OverflowError as error:
        raise re.error(str(error)) from None


class _Translator:
    """Translates one regular expression from Java's syntax to Python's, using recursive descent."""

    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self._position = 0

    def alternatives(self, flags: tuple[str, ...] = ()) -> str:
        """Translate the pattern from the current position to the end of the current parenthesized
        group. `flags` holds the regular expression flags that the enclosing groups have set.
        """
        branches, own_flags = [""], list[str]()
        while not self._is_at(")") and self._position < len(self._pattern):
            if self.take("|"):
                # Python's inline flags apply only to whole groups, so each branch must set them
                # again.
                branches[-1] += ")" * len(own_flags)
                branches.append("".join(f"(?{each}:" for each in own_flags))
            elif found := self._match(_FLAGS):
                branches[-1] += f"(?{found[1]}:"
                if found[2] == ")":
                    own_flags.append(found[1])
                else:
                    branches[-1] += self._rest_of_group((*flags, *own_flags, found[1]))
            else:
                branches[-1] += self._atom((*flags, *own_flags))
        return "|".join(branches) + ")" * len(own_flags)

    def take(self, text: str) -> bool:
        is_there = self._is_at(text)
        self._position += len(text) * is_there
        return is_there

    def _atom(self, flags: tuple[str, ...]) -> str:
        if named := self._match(_GROUP_NAME):
            if named[1] == r"\k":
                return f"(?P={named[2]})"
            return f"(?P<{named[2]}>{self._rest_of_group(flags)}"
        if self.take("("):
            return f"({self._rest_of_group(flags)}"
        if self.take("["):
            return self._rest_of_class()
        if self.take("."):
            return "." if any("s" in each for each in flags) else f"[^{_LINE_ENDS}]"
        if named_class := self._named_class():
            return named_class
        character = self._character()
        return _ANCHORS.get(character, character)

    def _rest_of_group(self, flags: tuple[str, ...]) -> str:
        inner = self.alternatives(flags)
        if not self.take(")"):
            raise re.error("a parenthesis is not closed")
        return f"{inner})"

    def _rest_of_class(self) -> str:
        """Translate a character class to lookaheads, because Python's classes cannot nest."""
        is_negated = self.take("^")
        unions = [[self._member()]]
        while not self.take("]"):
            if self.take("&&"):
                unions.append([])
            unions[-1].append(self._member())
        lookaheads = "".join(f"(?={'|'.join(members)})" for members in unions)
        return rf"(?:(?!{lookaheads})[\s\S])" if is_negated else rf"(?:{lookaheads}[\s\S])"

    def _member(self) -> str:
        if self.take("["):
            return self._rest_of_class()
        if named_class := self._named_class():
            return named_class
        ends = [self._character()]
        if not self._is_at("-]") and not self._is_at("-[") and self.take("-"):
            ends.append(self._character())
        return f"[{'-'.join(each if len(each) > 1 else re.escape(each) for each in ends)}]"

    def _named_class(self) -> str | None:
        found = self._match(_NAMED_CLASS)
        if found is None:
            return None
        letter, name = found[1] or found[4], found[2] or found[3]
        members = _property(name) if name else _CLASS_ESCAPES[letter.lower()]
        translated = f"[^{members}]" if letter.isupper() else f"[{members}]"
        # Java's flag `u` only affects case, while Python's would also widen the ASCII classes.
        return f"(?a:{translated})" if not name or name in _POSIX else translated

    def _character(self) -> str:
        found = self._match(_CHARACTER)
        if found is None:
            raise re.error("a bracket is not closed")
        return found[0]

    def _is_at(self, text: str) -> bool:
        return self._pattern.startswith(text, self._position)

    def _match(self, token: re.Pattern[str]) -> re.Match[str] | None:
        found = token.match(self._pattern, self._position)
        if found is not None:
            self._position = found.end()
        return found


@cache
def _property(name: str) -> str:
    """Return the character ranges of a POSIX class or a Unicode general category."""
    if name in _POSIX:
        return _POSIX[name]
    wanted = _CATEGORIES.get(name.removeprefix("Is"), name.removeprefix("Is"))
    ranges = ""
    every = range(sys.maxunicode + 1 if 0 < len(wanted) <= 2 else 0)
    for is_member, run in groupby(every, lambda code: category(chr(code)).startswith(wanted)):
        if is_member:
            codes = list(run)
            ranges += rf"\U{codes[0]:08x}-\U{codes[-1]:08x}"
    if not ranges:
        raise re.error(f"the character property {name} is not supported")
    return ranges
