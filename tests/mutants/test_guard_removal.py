"""Tests the parts of `make mutation` that could go wrong without anyone noticing."""

import sys
from pathlib import Path
from typing import Any

import pytest
from long_runs.mutation.__main__ import AREAS, ROOT, SELECTIONS, expand
from long_runs.mutation.guards import SwitchedSource

SOURCE = """
def check_size(size):
    if size < 0 or size > 100:
        raise ValueError

def allowed(size, *limits):
    check_size(size)
    return max(min(size, 10), *limits)
"""


def result_of(function: Any, size: int) -> int | None:
    try:
        return function(size, 2, 3)
    except ValueError:
        return None


def test_each_guard_is_removed_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path.resolve() / "guarded.py"
    path.write_text(SOURCE)
    source = SwitchedSource({"area": [path]})
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    source.install()
    allowed = __import__("guarded").allowed
    del sys.modules["guarded"]
    results = {"": [result_of(allowed, size) for size in (-1, 5, 50, 101)]}
    for index, guard in enumerate(source.guards):
        source.switches.removed = index
        results[guard.change] = [result_of(allowed, size) for size in (-1, 5, 50, 101)]
    assert results == {
        "": [None, 5, 10, None],
        "`size < 0` is never true": [3, 5, 10, None],
        "`size > 100` is never true": [None, 5, 10, 10],
        "`check_size(size)` never raises": [3, 5, 10, 10],
        "`min(size, 10)` ignores its first argument": [None, 10, 10, None],
        "`min(size, 10)` ignores its second argument": [None, 5, 50, None],
    }
    assert [file.name for file in tmp_path.iterdir()] == ["guarded.py"]


def test_listed_files_exist() -> None:
    assert all(expand(ROOT / "minikafka" / "server", files) for files in AREAS.values())
    assert all(expand(ROOT / "tests", patterns) for patterns in SELECTIONS)
