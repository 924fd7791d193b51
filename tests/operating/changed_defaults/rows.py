"""Ties the rows of the changelog's upgrade table to the tests that try them."""

import re
from collections.abc import Callable
from typing import NamedTuple

import pytest
from harness.project_files import ROOT
from harness.promises import plain


class Row(NamedTuple):
    who: str
    seen: str
    way_forward: str

    def is_seen_in(self, output: str) -> bool:
        """Return whether `output` has the messages that the row puts in quotation marks."""
        messages = re.findall(r'"(.+?)"', re.sub(r"`.*?`", "", self.seen))
        assert messages, f"{self.who} quotes no message"
        return all(each in " ".join(output.split()) for each in messages)

    def advises(self, code: str) -> str:
        """Return `code`, after checking that the way forward has it."""
        assert f"`{code}`" in self.way_forward
        return code


def notes() -> str:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    return changelog.split("\n### Upgrading to 0.15.0\n")[1].split("\n## ")[0]


def table() -> list[Row]:
    _header, _rule, *lines = re.findall(r"(?m)^\|(.*)\|$", notes())
    return [Row(*map(plain, line.split("|"))) for line in lines]


def find(start: str) -> Row:
    (found,) = (each for each in table() if each.who.startswith(start))
    return found


def tries(start: str) -> Callable:
    """Declare that a test tries the row that begins with `start`, which it gets as `row`."""
    return pytest.mark.parametrize("row", [find(start)], ids=["row"])
