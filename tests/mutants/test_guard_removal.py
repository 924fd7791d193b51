"""Tests the parts of `make mutation` that could go wrong without anyone noticing."""

import sys
from pathlib import Path
from typing import Any

import pytest
from long_runs.mutation import access_control
from long_runs.mutation.__main__ import AREAS, SELECTIONS, SERVER, TESTS, expand
from long_runs.mutation.guards import SwitchedSource

SOURCE = """
def check_size(size):
    if size < 0 or size > 100:
        raise ValueError

def allowed(size, *limits):
    check_size(size)
    return max(min(size, 10), *limits)
"""
HANDLER = """
def handle(caller, names):
    if not names:
        return None
    if len(names) > 1:
        caller.require(Permission.ALTER_CLUSTER)
    if denial := caller.denial(Permission.DESCRIBE_CLUSTER):
        return denial
    return [name for name in names if caller.may(Permission.DESCRIBE_TOPIC, name)]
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


def test_permission_checks_are_found_in_any_file(tmp_path: Path) -> None:
    (tmp_path / "handler.py").write_text(HANDLER)
    (tmp_path / "unrelated.py").write_text(SOURCE)
    assert [guard.change for guard in access_control.switched_source(tmp_path, {}).guards] == [
        "`len(names) > 1` is never true",
        "`len(names) > 1` is always true",
        "`caller.require(Permission.ALTER_CLUSTER)` never raises",
        "`caller.denial(Permission.DESCRIBE_CLUSTER)` always allows",
        "`caller.may(Permission.DESCRIBE_TOPIC, name)` always allows",
    ]


def test_listed_files_exist() -> None:
    assert all(expand(SERVER, files) for files in (AREAS | access_control.AREAS).values())
    assert all(expand(TESTS, patterns) for patterns in SELECTIONS + access_control.SELECTIONS)
