"""Lays out the `--help` of a command and of its actions.

A page is written as it is shown, within 79 columns. It has a description, then a paragraph that
starts with `examples:`, and then any further notes. The notes are printed after the options.
"""

from argparse import Action, ArgumentParser, RawDescriptionHelpFormatter
from collections.abc import Iterable, Mapping
from typing import Any


def with_help(parser: ArgumentParser, page: str, actions: Mapping[str, str] = {}) -> ArgumentParser:
    """Give a finished parser its page, and each of its actions the page of that name."""
    description, heading, rest = page.partition("\n\nexamples:\n")
    examples, _, notes = rest.partition("\n\n")
    parser.description = f"{description}{heading}{examples}"
    parser.epilog = notes or None
    parser.formatter_class = _Formatter
    for name, action in actions_of(parser).items():
        if name in actions:  # Otherwise the name is an alias.
            with_help(action, actions[name])
    return parser


def actions_of(parser: ArgumentParser) -> dict[str, ArgumentParser]:
    """Return the parsers of a command's actions, by their names and aliases."""
    found = (each.choices for each in parser._actions if not each.option_strings)
    return next((choices for choices in found if isinstance(choices, dict)), {})


class _Formatter(RawDescriptionHelpFormatter):
    """Names only the required options in the usage, so that the examples fit the first screen."""

    def add_usage(
        self,
        usage: str | None,
        actions: Iterable[Action],
        groups: Iterable[Any],
        prefix: str | None = None,
    ) -> None:
        arguments = [each for each in actions if each.dest != "help"]
        shown = [each for each in arguments if each.required or not each.option_strings]
        if shown != arguments:
            shown.insert(0, Action(["options"], "options", nargs=0))  # It appears as `[options]`.
        super().add_usage(usage, shown, [], prefix)
