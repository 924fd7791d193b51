"""Checks that every long run has a gate, and that RELEASING.md and the weekly workflow agree."""

import re

import pytest
from harness.project_files import ROOT

TABLE = "tests/README.md"
WORKFLOW = ".github/workflows/scheduled.yml"
PAGES = ("Makefile", TABLE, WORKFLOW, "RELEASING.md")


def between(text: str, start: str, end: str) -> str:
    return text.partition(start)[2].partition(end)[0]


def long_runs(makefile: str, programs: set[str]) -> set[str]:
    """Return the Makefile's long targets, and the programs that no target starts."""
    targets = re.findall(r"(?m)^([a-z-]+):", between(makefile, "\n##@ Long runs", "\n##@"))
    return set(targets) | programs - set(re.findall(r"(?:-m |tests/)long_runs[./](\w+)", makefile))


def faults(texts: dict[str, str], programs: set[str]) -> list[str]:
    rows = re.findall(r"(?m)^\| (.*) \| (.*) \|$", between(texts[TABLE], "\n### Gates", "\n#"))
    gates = {gate: set(re.findall(r"`(\S+)`", runs)) for gate, runs in rows[1:]}
    runs, gated = long_runs(texts["Makefile"], programs), set().union(*gates.values())
    found = [f"{run} has no gate in {TABLE}" for run in runs - gated]
    found += [f"{run} has a gate, but is no long run" for run in gated - runs]

    weekly = re.findall(r"(?m)^ +- (?:run: make )?([a-z-]+)(?: [A-Z]+=\w+)*$", texts[WORKFLOW])
    commands = re.findall(r"(?m)^ *make ([a-z -]+)", between(texts["RELEASING.md"], "```sh", "```"))
    followers = {"Weekly": (WORKFLOW, weekly), "Each release": ("RELEASING.md", commands)}
    for gate, (page, named) in followers.items():
        differing = gates.pop(gate) ^ set(" ".join(named).split())
        found += [f"{page} and {TABLE} disagree about {run}" for run in differing]
    for gate in gates:
        packages = re.findall(r"`(\S+)`", gate)
        if not packages or not all((ROOT / package).is_dir() for package in packages):
            found.append(f"the gate {gate!r} must name existing packages")
    return sorted(found)


@pytest.fixture
def texts() -> dict[str, str]:
    return {page: (ROOT / page).read_text(encoding="utf-8") for page in PAGES}


@pytest.fixture
def programs() -> set[str]:
    files = (ROOT / "tests/long_runs").rglob("*.py")
    names = {file.relative_to(ROOT / "tests/long_runs").parts[0] for file in files}
    return {name.removesuffix(".py") for name in names} - {"__init__", "conftest"}


def test_every_long_run_has_a_gate(texts: dict[str, str], programs: set[str]) -> None:
    assert faults(texts, programs) == []


@pytest.mark.parametrize(
    ("page", "old", "new", "fault"),
    [
        ("Makefile", "\nsoak:", "\nflood:\nsoak:", "flood has no gate"),
        ("Makefile", "\nsoak:", "\n#", "soak has a gate, but"),
        ("RELEASING.md", " drills", "", "disagree about drills"),
        (WORKFLOW, "- test-weekly", "- soak", "disagree about test-weekly"),
        (TABLE, "`minikafka/console`", "`minikafka/page`", "must name existing packages"),
    ],
)
def test_a_mistake_is_noticed(
    texts: dict[str, str], programs: set[str], page: str, old: str, new: str, fault: str
) -> None:
    assert fault in "\n".join(faults(texts | {page: texts[page].replace(old, new)}, programs))


def test_a_new_program_needs_a_gate(texts: dict[str, str], programs: set[str]) -> None:
    assert faults(texts, programs | {"flood"}) == [f"flood has no gate in {TABLE}"]
