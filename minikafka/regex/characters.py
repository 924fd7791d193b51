r"""The character classes of a pattern, such as `[a-z]`, `\d`, `\p{Greek}` and `[[:alpha:]]`."""

from functools import lru_cache
from typing import Protocol
from unicodedata import category, name

_ASCII_ONLY = {
    "d": ("09",),
    "s": ("\t\n", "\f\r", "  "),
    "w": ("09", "AZ", "__", "az"),
}
"""Perl's character classes, which RE2 limits to ASCII. Each two-character string holds the first
and the last character of a range.
"""
_POSIX = {
    "alnum": ("09", "AZ", "az"),
    "alpha": ("AZ", "az"),
    "ascii": ("\0\x7f",),
    "blank": ("\t\t", "  "),
    "cntrl": ("\0\x1f", "\x7f\x7f"),
    "digit": ("09",),
    "graph": ("!~",),
    "lower": ("az",),
    "print": (" ~",),
    "punct": ("!/", ":@", "[`", "{~"),
    "space": ("\t\r", "  "),
    "upper": ("AZ",),
    "word": ("09", "AZ", "__", "az"),
    "xdigit": ("09", "AF", "af"),
}
_CATEGORY_NAMES = (
    "C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No "
    "P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs"
)
_SCRIPT_NAMES = (
    "Arabic Armenian Bengali Bopomofo Braille Cherokee Common Coptic Cyrillic Devanagari Ethiopic "
    "Georgian Greek Gujarati Gurmukhi Han Hangul Hebrew Hiragana Kannada Katakana Khmer Lao Latin "
    "Malayalam Mongolian Myanmar Oriya Runic Sinhala Syriac Tamil Telugu Thaana Thai Tibetan"
)
_CATEGORIES = frozenset(_CATEGORY_NAMES.split())
_SCRIPTS = frozenset(_SCRIPT_NAMES.split())


class CharacterSet(Protocol):
    """The interface of a regular expression's character classes."""

    def has(self, character: str) -> bool: ...


class Ranges:
    """A set of characters that consists of inclusive ranges."""

    __slots__ = ("_ranges",)

    def __init__(self, *ranges: str) -> None:
        """Create a character set from ranges. Each range is a two-character string that holds its
        first and last character.
        """
        self._ranges = ranges

    def has(self, character: str) -> bool:
        return any(each[0] <= character <= each[1] for each in self._ranges)


class Property:
    """The set of characters in a Unicode general category or script.

    Python has no data on scripts, so a character belongs to a script if its Unicode name starts
    with the script's name.
    """

    __slots__ = ("_name",)

    def __init__(self, name_of_property: str) -> None:
        self._name = name_of_property

    def has(self, character: str) -> bool:
        wanted = self._name
        if wanted in _CATEGORIES:
            return category(character).startswith(wanted)
        # Characters such as the Kelvin sign belong to the script of the letter that they decompose
        # to.
        script = name(character.lower()[0], "").partition(" ")[0].capitalize()
        if wanted == "Han":
            return script == "Cjk"
        if wanted == "Common":
            return script not in _SCRIPTS and script != "Cjk"
        return script == wanted


class Union:
    """The union of several character sets, or the complement of that union if it is negated."""

    __slots__ = ("_is_negated", "_sets")

    def __init__(self, sets: list[CharacterSet], *, is_negated: bool) -> None:
        self._sets = sets
        self._is_negated = is_negated

    def has(self, character: str) -> bool:
        return any(each.has(character) for each in self._sets) != self._is_negated


class CaseFolded:
    """A case-insensitive version of a character set."""

    __slots__ = ("_set",)

    def __init__(self, folded: CharacterSet) -> None:
        self._set = folded

    def has(self, character: str) -> bool:
        return any(map(self._set.has, _cases(character)))


_SHARED_CASES = ("kK\u212a", "sS\u017f", "ß\u1e9e")
"""Case variants that Python's simple case mappings miss, such as the Kelvin sign and the long s."""


@lru_cache(maxsize=128)
def _cases(character: str) -> frozenset[str]:
    found = {character}
    found.update(*(shared for shared in _SHARED_CASES if character in shared))
    lower = character.lower()
    found.update(each for each in (lower, character.upper(), lower.title()) if len(each) == 1)
    return frozenset(found)


def perl_class(letter: str, *, fold: bool = False) -> CharacterSet | None:
    r"""Return the character class for the letter of an escape such as `\d` or `\S`, or None if the
    letter names no class.
    """
    ranges = _ASCII_ONLY.get(letter.lower())
    return None if ranges is None else _class(Ranges(*ranges), fold, is_negated=letter.isupper())


def posix_class(name_of_class: str, *, fold: bool = False) -> CharacterSet | None:
    """Return the POSIX class for a name such as "alpha" or "^alpha", or None if the name is
    unknown.
    """
    is_negated = name_of_class.startswith("^")
    ranges = _POSIX.get(name_of_class.removeprefix("^"))
    return None if ranges is None else _class(Ranges(*ranges), fold, is_negated=is_negated)


def unicode_class(
    name_of_class: str, *, is_negated: bool, fold: bool = False
) -> CharacterSet | None:
    """Return the Unicode class for a name such as "L", "Greek" or "Any", or None if the name is
    unknown.
    """
    if name_of_class.startswith("^"):
        is_negated, name_of_class = not is_negated, name_of_class[1:]
    if name_of_class == "Any":
        return Union([], is_negated=not is_negated)
    if name_of_class not in _CATEGORIES and name_of_class not in _SCRIPTS:
        return None
    return _class(Property(name_of_class), fold, is_negated=is_negated)


def _class(characters: CharacterSet, fold: bool, *, is_negated: bool) -> CharacterSet:
    return Union([CaseFolded(characters) if fold else characters], is_negated=is_negated)
