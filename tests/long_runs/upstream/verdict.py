"""Compares the results of a run with the list of cases that are not expected to pass."""

import re
import tomllib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from long_runs.upstream.results import Case

EXPECTED = Path(__file__).with_name("expected.toml")
_APPLICABLE = ("passed", "wording", "deliberate", "fails on Kafka too", "unexpected")
_KINDS = ("wording", "deliberate", "fails on Kafka too", "not applicable", "skipped", "left out")


@dataclass(frozen=True)
class Expectation:
    """One entry of `expected.toml`, which describes the fields."""

    kind: str
    reason: str
    cases: Sequence[str]
    error: str = ""

    def __post_init__(self) -> None:
        if self.kind not in _KINDS or not self.reason:
            raise ValueError(f"{self.cases} needs a reason and one of the kinds {_KINDS}")

    def lists(self, *names: str) -> bool:
        return any(_matches(name, pattern) for name in names for pattern in self.cases)

    def explains(self, case: Case) -> bool:
        if case.status == "crashed":
            return False
        if self.error:
            return re.search(self.error, case.detail) is not None
        return self.kind == case.status == "wording"


def _matches(name: str, pattern: str) -> bool:
    return fnmatchcase(f".{name}", f"*.{pattern}")


def parse_expectations(text: str) -> list[Expectation]:
    return [Expectation(**entry) for entry in tomllib.loads(text)["expected"]]


def is_left_out(method: str, expectations: Iterable[Expectation]) -> bool:
    return any(each.kind == "left out" and each.lists(method) for each in expectations)


def unknown_patterns(methods: Sequence[str], expectations: Iterable[Expectation]) -> list[str]:
    """Return the listed cases that belong to none of `methods`."""
    return [
        pattern
        for each in expectations
        for pattern in each.cases
        if not any(_matches(method, pattern.partition("-")[0]) for method in methods)
    ]


@dataclass
class Verdict:
    """The outcome of a run. `counts` holds numbers of cases, except that "left out" has methods."""

    counts: Counter[str] = field(default_factory=Counter)
    unexpected: list[Case] = field(default_factory=list)
    listed_but_passed: list[Case] = field(default_factory=list)
    not_run: list[str] = field(default_factory=list)

    @property
    def is_success(self) -> bool:
        return not self.unexpected and not self.not_run

    def add(self, case: Case, expectations: Iterable[Expectation]) -> None:
        listed = [each for each in expectations if each.lists(case.method, case.name)]
        if case.status == "passed":
            kind = case.status
        else:
            kind = next((each.kind for each in listed if each.explains(case)), "unexpected")
        self.counts[kind] += 1
        if kind == "unexpected":
            self.unexpected.append(case)
        elif kind == "passed" and listed:
            self.listed_but_passed.append(case)

    def report(self) -> str:
        counts = self.counts
        lines = [f"FAILED {case.name}: {case.detail[:400]}" for case in self.unexpected]
        lines += [f"Passed although it is listed: {case.name}" for case in self.listed_but_passed]
        kinds = (*_APPLICABLE, "not applicable", "skipped")
        lines.append("Cases: " + ", ".join(f"{counts[kind]} {kind}" for kind in kinds))
        lines.append(f"Methods: {counts['left out']} left out, {len(self.not_run)} not run")
        if applicable := sum(counts[kind] for kind in _APPLICABLE):
            share = (counts["passed"] + counts["wording"]) / applicable
            lines.append(f"{share:.1%} of {applicable} applicable cases pass, apart from wording.")
        return "\n".join(lines)


def evaluate(
    methods: Iterable[str], results: Mapping[str, list[Case]], expectations: Sequence[Expectation]
) -> Verdict:
    verdict = Verdict()
    for method in methods:
        if is_left_out(method, expectations):
            verdict.counts["left out"] += 1
        elif not results.get(method):
            verdict.not_run.append(method)
        else:
            for case in results[method]:
                verdict.add(case, expectations)
    return verdict
