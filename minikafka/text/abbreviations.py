"""Keeps the abbreviations of a flag working after a newer flag has made them ambiguous.

argparse accepts any prefix that only one flag has, so scripts come to depend on such prefixes.
`tests/stable/released.txt` records the shortest form that each flag has had.
"""

from argparse import ArgumentParser
from typing import Any


def keep_abbreviations(parser: ArgumentParser, flag: str, shortest: str) -> None:
    """Read `shortest`, and every longer prefix of `flag`, as `flag`. The help does not show them.

    A prefix that is the full name of another flag keeps that meaning.
    """
    parse = parser._parse_optional

    # The prefixes cannot be further names of the action, because BooleanOptionalAction ignores a
    # name that it does not know.
    def parse_expanded(word: str) -> Any:
        typed, equals, value = word.partition("=")
        is_kept = typed.startswith(shortest) and flag.startswith(typed)
        if is_kept and typed not in parser._option_string_actions:
            word = flag + equals + value
        return parse(word)

    parser._parse_optional = parse_expanded  # type: ignore[method-assign, assignment]
