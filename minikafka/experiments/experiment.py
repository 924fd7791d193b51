"""The classes that define an experiment and its measurements."""

from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from minikafka.experiments.answer import Answer
from minikafka.experiments.table import Row


@dataclass(frozen=True)
class Options:
    """The options of an experiment run.

    `bootstrap` is the address of an existing cluster to measure, and `client_options` are the SDK
    options for connecting to that cluster.
    """

    full: bool = False
    bootstrap: str | None = None
    client_options: Mapping[str, Any] = field(default_factory=dict)

    @property
    def scale(self) -> int:
        """The factor by which the experiments multiply their load: 4 in a full run, otherwise 1."""
        return 4 if self.full else 1


class Environment(Enum):
    """The environment in which a measurement runs. The value is its description in reports.

    Only `ANY_CLUSTER` measurements use the cluster given with `--bootstrap-server`.
    """

    ANY_CLUSTER = "This was measured in real time, with the brokers and the SDK on one machine."
    THIS_MACHINE = "This was measured in real time, between processes on one machine."
    TEST_KIT = "This was measured in real time, with faults injected by `minikafka.testing`."
    ORDER = (
        "This ran on a real broker, with faults injected by `minikafka.testing`. The result "
        "depends on the order of the requests, not on the speed of the machine."
    )
    CPU_TIME = (
        "Only CPU time and memory were measured. Other programs can raise the CPU time by "
        "competing for the processor's caches, but far less than they raise the elapsed time."
    )
    SIMULATION = (
        "This was measured in the simulation, which runs the real brokers and SDK in virtual time. "
        "The times depend on the protocol and its timeouts, not on the speed of the machine."
    )


@dataclass(frozen=True)
class Measurement:
    """One part of an experiment, which produces one table of measured values.

    The generator function `measure` yields the rows. Report pages print its docstring as the
    description of the method, so that docstring describes the setup to the reader of the page.
    """

    measure: Callable[[Options], Iterator[Row] | AsyncIterator[Row]]
    environment: Environment
    columns: Mapping[str, str]
    noisy: bool = False
    """Whether to run the measurement several times and report the medians."""

    @property
    def name(self) -> str:
        """The name of the measuring function, under which a stored result keeps the measured
        rows.
        """
        return self.measure.__name__

    def round_count(self, full: bool) -> int:
        if not self.noisy:
            return 1
        return 5 if full else 3


def measurement(
    environment: Environment, columns: Mapping[str, str], *, noisy: bool = False
) -> Callable[[Callable[[Options], Iterator[Row] | AsyncIterator[Row]]], Measurement]:
    """Return a decorator that turns a generator of rows into a `Measurement`.

    `columns` maps the keys of the rows to their column headings.
    """
    return lambda measure: Measurement(measure, environment, columns, noisy)


@dataclass(frozen=True)
class Experiment:
    """A question about Kafka, and the measurements that answer it.

    `explain` receives one `Table` per measurement and returns the `Answer`. `quick_s` and `full_s`
    are the estimated durations of a default run and of a run with `--full`, on two idle cores.
    """

    name: str
    question: str
    expectation: str
    measurements: Sequence[Measurement]
    explain: Callable[..., Answer]
    quick_s: int
    full_s: int
    labels: Mapping[str, str] = field(default_factory=dict)
    """A map from the texts in stored table cells to the texts that report pages show instead.

    A key also matches the start of a cell. The stored texts cannot be reworded, because results
    saved by older versions contain them.
    """

    @property
    def runs_on_any_cluster(self) -> bool:
        """Whether at least one measurement can run on an existing cluster."""
        return any(each.environment is Environment.ANY_CLUSTER for each in self.measurements)

    def duration_s(self, full: bool) -> int:
        return self.full_s if full else self.quick_s
