"""Checks that the list in RELEASING.md names every long run."""

import re

import pytest
from harness.project_files import ROOT

MAKEFILE = (ROOT / "Makefile").read_text(encoding="utf-8")
RELEASING = (ROOT / "RELEASING.md").read_text(encoding="utf-8")
PROGRAM = r"(?:-m |tests/)long_runs[./](\w+)"


def between(text: str, start: str, end: str) -> str:
    return text.partition(start)[2].partition(end)[0]


def long_runs() -> set[str]:
    """Return the Makefile's long targets, and the programs that no target starts."""
    targets = re.findall(r"(?m)^([a-z-]+):", between(MAKEFILE, "\n##@ Long runs", "\n##@"))
    folder = ROOT / "tests/long_runs"
    names = {file.relative_to(folder).parts[0].removesuffix(".py") for file in folder.rglob("*.py")}
    return set(targets) | (names - {"__init__", *re.findall(PROGRAM, MAKEFILE)})


def listed_runs(page: str) -> set[str]:
    section = between(page, "\n## The long runs\n", "\n## ")
    targets = " ".join(re.findall(r"(?m)^make ([a-z -]+)", section)).split()
    return {*targets, *re.findall(PROGRAM, section)}


def test_the_list_names_every_long_run() -> None:
    assert listed_runs(RELEASING) == long_runs()


@pytest.mark.parametrize("run", ["drills", "soak", "flips"])
def test_a_missing_run_is_noticed(run: str) -> None:
    assert long_runs() - listed_runs(RELEASING.replace(run, "")) == {run}
