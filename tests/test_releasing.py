"""Checks that the Makefile and RELEASING.md list every long run, and that each has a docstring."""

import ast
import re

import pytest
from harness.project_files import ROOT

MAKEFILE = (ROOT / "Makefile").read_text(encoding="utf-8")
RELEASING = (ROOT / "RELEASING.md").read_text(encoding="utf-8")


def between(text: str, start: str, end: str) -> str:
    return text.partition(start)[2].partition(end)[0]


def long_runs() -> dict[str, str]:
    """Return the Makefile's long targets, each with its line in `make help-all`."""
    return dict(re.findall(r"(?m)^([a-z-]+):(.*)", between(MAKEFILE, "\n##@ Long runs", "\n##@")))


def listed_runs(page: str) -> set[str]:
    section = between(page, "\n## The long runs\n", "\n## ")
    targets = " ".join(re.findall(r"(?m)^make ([a-z -]+)", section)).split()
    return {*targets, *re.findall(r"tests/long_runs/(\w+)", section)}


def test_every_program_has_a_target() -> None:
    folder = ROOT / "tests/long_runs"
    names = {file.relative_to(folder).parts[0].removesuffix(".py") for file in folder.rglob("*.py")}
    assert names - set(re.findall(r"long_runs[./](\w+)", MAKEFILE)) == {"__init__"}


def test_the_list_names_every_long_run() -> None:
    assert listed_runs(RELEASING) == long_runs().keys()


@pytest.mark.parametrize("run", ["drills", "soak", "flips"])
def test_a_missing_run_is_noticed(run: str) -> None:
    assert long_runs().keys() - listed_runs(RELEASING.replace(run, "")) == {run}


@pytest.mark.parametrize("run", long_runs())
def test_the_help_leads_to_a_docstring_about_the_run(run: str) -> None:
    place = ROOT / long_runs()[run].rpartition("(")[2].removesuffix(")")
    files = [place, *(place / name for name in ("__init__.py", "__main__.py", "conftest.py"))]
    modules = [ast.parse(file.read_bytes()) for file in files if file.is_file()]
    assert f"make {run}" in " ".join(" ".join(map(str, map(ast.get_docstring, modules))).split())
