"""The base classes of benchmark scenarios, and the figures that they report."""

import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, Generic, Protocol, TypeVar

from harness.broker import RunningBroker
from harness.cluster import RunningCluster

from bench import accounting
from bench.floor import Floor

Figures = dict[str, float]
Brokers = TypeVar("Brokers", RunningBroker, RunningCluster)


@dataclass(frozen=True)
class Figure:
    """A measured quantity, which becomes one row of the report, and its optional goal.

    `ratio_at_most`, `ratio_below` and `ratio_at_least` are bounds on the subject's result divided
    by the reference's result. `at_most` is a bound on the subject's median.
    """

    key: str
    label: str
    unit: str
    ratio_at_most: float | None = None
    at_most: float | None = None
    more_is_better: bool = False
    ratio_at_least: float | None = None
    ratio_below: float | None = None


class Reported(Protocol):
    """The attributes of a scenario that the report needs."""

    name: str
    figures: tuple[Figure, ...]


class Work(ABC, Generic[Brokers]):
    """A workload that runs once per round on a broker or a cluster.

    A subclass may keep state, such as topics, for each contestant between rounds.
    """

    name: str
    figures: tuple[Figure, ...]
    # The number of bytes that the brokers write in a round, for `machine_memory.touch`.
    new_memory_bytes: int = 0
    # The broker settings that the scenario needs, as (key, value) pairs.
    settings: tuple[tuple[str, str], ...] = ()
    # An extra scenario runs only when `--only` selects it.
    extra: bool = False
    # A fresh scenario gets new processes on empty storage in every round, and no warm-up.
    fresh: ClassVar[bool] = False
    # The number of unreported rounds. A JVM gets more while it is still compiling, until
    # `warm_up_at_most_s` have passed.
    warm_up_rounds: ClassVar[int] = 0
    warm_up_at_most_s: float = 15

    def prepare(self, brokers: Brokers, /) -> None:
        """Create the topics and data that the scenario needs before its first round."""

    @abstractmethod
    def run(self, brokers: Brokers, /) -> Figures:
        """Run one round, and return the value of each of `figures` by its key."""

    def run_floor(self, directory: Path) -> Figures | None:
        """Run one round against the minimal server in `bench.floor`.

        The result may omit some figures. It is None if the scenario has no floor.
        """
        return None

    def finish(self, brokers: Brokers, /) -> None:
        """Clean up after the last round, so that the next scenario finds idle brokers."""


class Scenario(Work[RunningBroker]):
    """A workload for a single broker."""

    # The first round may be slow while the files of the previous scenario are being deleted.
    warm_up_rounds: ClassVar[int] = 3


class Stopwatch:
    """What passed between the start and the end of a measurement."""

    def __init__(self) -> None:
        self.elapsed_s = 0.0
        self.broker = accounting.Cpu(0, 0)
        self.client_s = 0.0
        self.others_s = 0.0
        self.page_faults = 0

    def per_gb(self, value_bytes: int) -> Figures:
        """The usual figures of a scenario that moves bytes (GB and MB are powers of ten)."""
        gigabytes = value_bytes / 1e9
        return {
            "cpu_s_per_gb": self.broker.total_s / gigabytes,
            "user_s_per_gb": self.broker.user_s / gigabytes,
            "mb_per_s": value_bytes / 1e6 / self.elapsed_s,
            "client_cpu_s_per_gb": self.client_s / gigabytes,
            "page_faults_per_mb": self.page_faults / value_bytes * 1e6,
            "other_cores_busy": self.others_s / self.elapsed_s,
        }


@contextmanager
def measured(broker: RunningBroker | Floor) -> Iterator[Stopwatch]:
    """Measure what the body costs the broker, this client, and whatever else is running."""
    watch = Stopwatch()
    faults_before = accounting.page_faults(broker.pid)
    broker_before = accounting.cpu(broker.pid)
    machine_before = accounting.machine_busy_s()
    client_before = time.process_time()
    started = time.perf_counter()
    yield watch
    watch.elapsed_s = time.perf_counter() - started
    watch.client_s = time.process_time() - client_before
    watch.broker = accounting.cpu(broker.pid).since(broker_before)
    watch.page_faults = accounting.page_faults(broker.pid) - faults_before
    busy_s = accounting.machine_busy_s() - machine_before
    watch.others_s = max(0.0, busy_s - watch.client_s - watch.broker.total_s)
