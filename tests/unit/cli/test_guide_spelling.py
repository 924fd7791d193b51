"""Checks that the guide teaches one spelling of each option, although several are accepted."""

import re
from argparse import ArgumentParser, _SubParsersAction
from collections import defaultdict
from collections.abc import Iterator
from importlib import import_module

from harness.project_files import ROOT

GUIDE = ("getting-started", "learning", "testing", "client", "operating")
COMMANDS = {
    path.parent.name.replace("_", "-"): f"minikafka.cli.commands.{path.parent.name}.arguments"
    for path in (ROOT / "minikafka/cli/commands").glob("*/arguments.py")
}
COMMAND_LINE = re.compile(rf"(?:minikafka |`)({'|'.join(COMMANDS)}) ([^\n`|]*)")


def options(parser: ArgumentParser, words: list[str]) -> Iterator[tuple[str, str]]:
    """Yield the longest name and the given spelling of each option in a command line."""
    for word in words:
        for action in parser._actions:
            if isinstance(action, _SubParsersAction) and word in action.choices:
                parser = action.choices[word]
        spelling = word.partition("=")[0] if word.startswith("--") else word[:2]
        if found := parser._option_string_actions.get(spelling):
            yield f"{max(found.option_strings, key=len)} ({found.dest})", spelling


def test_the_guide_spells_each_option_in_one_way():
    parsers = {name: import_module(module).parser() for name, module in COMMANDS.items()}
    pages = [page for part in GUIDE for page in (ROOT / "docs" / part).glob("*.md")]
    spellings = defaultdict(dict)
    for page in [ROOT / "README.md", *pages]:
        text = page.read_text(encoding="utf-8").replace("\\\n", " ")
        assert "-o beginning" not in text, f"{page}: write --from-beginning"
        for command, rest in COMMAND_LINE.findall(text):
            for option, spelling in options(parsers[command], rest.split()):
                spellings[option][spelling] = page.name
    assert len(spellings) > 30
    assert {option: used for option, used in spellings.items() if len(used) > 1} == {}
