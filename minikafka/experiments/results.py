"""Saves and loads experiment results as JSON. Reports are generated from these results alone."""

import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from minikafka.experiments.answer import Answer, Claim
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Environment, Experiment
from minikafka.experiments.lab.meters import is_busy
from minikafka.experiments.table import Cell, Row, Table
from minikafka.runtime.disk.absence import path_exists


@dataclass(frozen=True)
class Run:
    """The date, machine and options of an experiment run."""

    date: str
    machine: str
    version: str
    full: bool
    bootstrap: str | None
    duration_s: float
    other_load_cores: float | None
    """The average number of cores that other programs used during the run, or None if unknown."""


@dataclass(frozen=True)
class Result:
    """The result of one experiment run. `rows` is keyed by measurement name."""

    experiment: Experiment
    run: Run
    rows: Mapping[str, Sequence[Row]]

    def tables(self) -> list[Table]:
        return [Table(each.columns, self.rows[each.name]) for each in self.experiment.measurements]

    def answer(self) -> Answer:
        """Return the texts, charts and claims of the experiment's report page, filled in with the
        values measured in this run.
        """
        return self.experiment.explain(*self.tables())

    @property
    def was_disturbed(self) -> bool:
        """Whether the experiment measures in real time, and the machine was busy."""
        environments = {each.environment for each in self.experiment.measurements}
        undisturbed = {Environment.SIMULATION, Environment.CPU_TIME, Environment.ORDER}
        return bool(environments - undisturbed) and is_busy(self.run.other_load_cores)

    def refuted(self) -> list[Claim]:
        """Return the claims that this run contradicts. A disturbed run contradicts none."""
        return [] if self.was_disturbed else self.answer().refuted

    def save(self, directory: Path) -> None:
        """Write the result to `<experiment name>.json`, replacing an earlier result."""
        rows = {
            name: [{key: _to_json(cell) for key, cell in row.items()} for row in table]
            for name, table in self.rows.items()
        }
        directory.mkdir(parents=True, exist_ok=True)
        text = json.dumps({"run": asdict(self.run), "rows": rows})
        partial = directory / f"{self.experiment.name}.partial"
        partial.write_text(text + "\n", encoding="utf-8", newline="\n")
        partial.replace(partial.with_suffix(".json"))


def load_results(experiments: Sequence[Experiment], directory: Path) -> list[Result]:
    """Load the results of `experiments` from `directory`, skipping experiments that have no stored
    result.

    Raises `ExperimentError` if a file is damaged or has an incompatible format.
    """
    paths = [(each, directory / f"{each.name}.json") for each in experiments]
    return [_load(experiment, path) for experiment, path in paths if path_exists(path)]


def _load(experiment: Experiment, path: Path) -> Result:
    try:
        stored = json.loads(path.read_bytes())
        rows = {
            each.name: [
                {key: math.nan if row[key] is None else row[key] for key in each.columns}
                for row in stored["rows"][each.name]
            ]
            for each in experiment.measurements
        }
        result = Result(experiment, Run(**stored["run"]), rows)
        result.answer()
    except (ValueError, LookupError, TypeError) as error:
        raise ExperimentError(
            f"{path} is damaged or was written by an incompatible version ({error!r}); "
            f"run `minikafka bench run {experiment.name}` again"
        ) from error
    return result


def _to_json(cell: Cell) -> Cell | None:
    if isinstance(cell, str):
        return cell
    return None if math.isnan(cell) else round(cell, 5)
