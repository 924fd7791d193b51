"""Reads `results.tsv`, to which the JVM appends a line for each case that it has run."""

from pathlib import Path
from typing import NamedTuple


class Case(NamedTuple):
    """The result of a test method with one set of parameters.

    `status` is "passed", "failed", "skipped" (by the test itself), "wording" (every assertion held
    except comparisons of two messages) or "crashed" (a node logged a traceback).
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
    return {name: [_with_logs(case, folder) for case in cases] for name, cases in complete.items()}


def _with_logs(case: Case, folder: Path) -> Case:
    """Check the logs of the nodes, because a client's retries can hide an error from the test."""
    # Number 0 holds the logs of a cluster that the class starts before its first case.
    for name in (case.name, f"{case.method}-0"):
        for log in (folder / "logs" / name).glob("[0-9]*.log"):
            if b"Traceback (most recent call last)" in log.read_bytes():
                return case._replace(status="crashed", detail=f"{log} contains a traceback")
    return case
