"""The upgrade notes begin with Python and have one table, each of whose rows has a test."""

import re
from importlib import import_module
from pathlib import Path

from operating.changed_defaults.rows import find, notes, table

NOT_TRIED = [find("A node on PyPy")]
"""Debian 12 has no PyPy that can run 0.14.0. `test_installing.py` tries an older CPython."""


def test_the_notes_begin_with_python_and_then_have_one_table() -> None:
    python, rows = notes().strip().split("\n\n")
    assert python.startswith("**minikafka needs Python 3.15.")
    assert re.fullmatch(r"\| Who notices \| What they see \| The way forward \|(\n\|.*\|)+", rows)


def test_each_row_is_tried() -> None:
    tried = {
        mark.args[1][0]
        for file in Path(__file__).parent.glob("test_*.py")
        for name, test in vars(import_module(f"operating.changed_defaults.{file.stem}")).items()
        if name.startswith("test_")
        for mark in getattr(test, "pytestmark", ())
        if mark.args[:1] == ("row",)
    }
    assert [each.who for each in table() if each not in tried] == [each.who for each in NOT_TRIED]


def test_the_first_steps_lead_the_table() -> None:
    is_first = ["**first**" in line.lower() for line in re.findall(r"(?m)^\|.*", notes())[2:]]
    assert is_first == sorted(is_first, reverse=True)
