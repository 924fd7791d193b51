"""Reads `results.tsv`, to which the JVM appends a line for each case that it has run."""

from pathlib import Path
from typing import NamedTuple


class Case(NamedTuple):
    """The result of a test method with one set of parameters.

    `status` is "passed", "failed", "skipped" (by the test itself) or "wording", which means that
    every assertion held except comparisons of two messages.
    """

    status: str
    method: str
    number: str
    seconds: str
    parameters: str
    detail: str

    @property
    def name(self) -> str:
        return f"{self.method}-{self.number}"


def read_results(folder: Path) -> dict[str, list[Case]]:
    """Return the cases of each method's latest complete run."""
    file = folder / "results.tsv"
    lines = file.read_text(errors="replace").split("\n") if file.exists() else []
    running: dict[str, list[Case]] = {}
    complete = {}
    for line in lines:
        fields = line.split("\t")
        if len(fields) != len(Case._fields):
            continue  # An interrupted run can leave a part of a line.
        case = Case(*fields)
        if case.status == "started":
            running[case.method] = []
        elif case.method in running:
            if case.status == "done":
                complete[case.method] = running.pop(case.method)
            else:
                running[case.method].append(case)
    return complete
