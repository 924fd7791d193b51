"""Keeps the result of each trial in a file, so that a later run continues where this one ended."""

import json
from collections import Counter
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path

from long_runs.mutation.guards import Guard


class Outcome(StrEnum):
    """What the tests did without a guard. A guard keeps the earliest of these that it has had."""

    CAUGHT = "caught"
    CRASHED = "crashed"
    TIMED_OUT = "timed out"
    SURVIVED = "survived"
    NOT_REACHED = "not reached"
    NOT_TRIED = "not tried"


_UNNOTICED = (Outcome.TIMED_OUT, Outcome.SURVIVED, Outcome.NOT_REACHED, Outcome.NOT_TRIED)


class Results:
    """The outcomes so far. A selection of tests is identified by the digest of its files."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._outcomes: dict[str, Outcome] = {}
        self._tried: set[tuple[str, str]] = set()
        for line in path.read_text().splitlines() if path.exists() else ():
            key, selection, outcome, _ = json.loads(line)
            self._remember(key, selection, Outcome(outcome))

    def _remember(self, key: str, selection: str, outcome: Outcome) -> None:
        known = self._outcomes.get(key, outcome)
        self._outcomes[key] = min(known, outcome, key=list(Outcome).index)
        self._tried.add((key, selection))

    def add(self, guard: Guard, selection: str, outcome: Outcome, test: str = "") -> None:
        self._remember(guard.key, selection, outcome)
        with self._path.open("a") as file:
            file.write(json.dumps([guard.key, selection, outcome, test]) + "\n")

    def outcome(self, guard: Guard) -> Outcome:
        return self._outcomes.get(guard.key, Outcome.NOT_TRIED)

    def is_unnoticed(self, guard: Guard) -> bool:
        return self.outcome(guard) in _UNNOTICED

    def needs_trial(self, guard: Guard, selection: str) -> bool:
        return self.is_unnoticed(guard) and (guard.key, selection) not in self._tried

    def table(self, guards: list[Guard]) -> Iterator[str]:
        """Yield the lines of a table that counts the outcomes in each area."""
        rows: dict[str, Counter[Outcome]] = {}
        for guard in guards:
            rows.setdefault(guard.area, Counter())[self.outcome(guard)] += 1
        rows["all"] = sum(rows.values(), Counter())
        yield f"{'':14}" + "".join(f"{title:>13}" for title in ("guards", *Outcome))
        for area, counts in rows.items():
            numbers = counts.total(), *(counts[outcome] for outcome in Outcome)
            yield f"{area:14}" + "".join(f"{number:13}" for number in numbers)
