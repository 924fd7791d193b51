"""Computes the result of `re.search` without its exponential worst case.

A search is left to `re` if the pattern is unambiguous, or cannot backtrack much in a text of that
length. Otherwise, an automaton does the search.

No automaton can match backreferences, conditional groups, atomic groups or possessive repetition.
Patterns with those are always left to `re`, and so are patterns that are too large.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache

from minikafka.regex.python_engines import is_safe_for_re, linear_searcher


def search(pattern: str, text: str) -> bool:
    """Return whether `re.search(pattern, text)` finds a match. Raises `re.error` if the pattern is
    invalid.
    """
    return bool(searcher(pattern, 1 << (len(text) | 15).bit_length(), text.isascii())(text))


@lru_cache(maxsize=1024)
def searcher(pattern: str, length: int, is_ascii: bool) -> Callable[[str], object]:
    """Return the function that searches texts of less than `length` characters."""
    compiled = re.compile(pattern)
    # `PatternError` is a ValueError. The other errors would come from a Python whose private
    # parser has changed, and that must not stop the validation.
    with suppress(ValueError, AttributeError, TypeError):
        if not is_safe_for_re(pattern, length, is_ascii=is_ascii):
            return linear_searcher(pattern, length)
    return compiled.search
