"""The base classes of benchmark scenarios, and the description of the quantities that they
measure.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import ClassVar, Protocol

from harness.brokers.broker import RunningBroker
from harness.brokers.cluster import RunningCluster

from minikafka.experiments.lab.meters import Usage

Figures = dict[str, float]


@dataclass(frozen=True)
class Figure:
    """A measured quantity, which becomes one row of the report."""

    key: str
    label: str
    unit: str
    at_most: float | None = field(default=None, kw_only=True)
    """A regression bound on the median, for a quantity that hardly depends on the machine's speed.

    The bounds on ratios to Apache Kafka are in `bench.bounds`.
    """


class ReportedScenario(Protocol):
    """The attributes of a scenario that the report needs."""

    name: str
    figures: tuple[Figure, ...]


class BaseScenario[Brokers: (RunningBroker, RunningCluster)](ABC):
    """A workload that runs once per round on a broker or a cluster.

    Between rounds, a subclass may keep state, such as topics, for each Kafka implementation.
    """

    name: str
    figures: tuple[Figure, ...]
    # The number of bytes that the brokers write in a round, for `machine_memory.touch`.
    new_memory_bytes: int = 0
    # The broker settings that the scenario needs, as (key, value) pairs.
    settings: tuple[tuple[str, str], ...] = ()
    # Whether the brokers flush before they acknowledge, as minikafka does by default. Otherwise
    # they have Apache Kafka's defaults. A comparison never mixes the two.
    flushes: bool = False
    # An extra scenario runs only when `--only` selects it.
    extra: bool = False
    # A fresh scenario gets new processes on empty storage in every round, and no warm-up.
    fresh: ClassVar[bool] = False
    # The number of unreported rounds. A broker with a JIT compiler gets more, for at most
    # `warm_up_at_most_s`.
    warm_up_rounds: ClassVar[int] = 0
    warm_up_at_most_s: float = 15
    # A scenario that would warm up a JIT compiler slowly provides a round at a higher rate.
    run_faster: Callable[[Brokers], Figures] | None = None

    def prepare(self, brokers: Brokers, /) -> None:
        """Create the topics and data that the scenario needs before its first round."""

    @abstractmethod
    def run(self, brokers: Brokers, /) -> Figures:
        """Run one round of the benchmark scenario, and return the measured values by name. There
        must be a value for each quantity that is declared in `figures`.
        """

    def run_floor(self, directory: Path) -> Figures | None:
        """Run one round against a minimal server instead of a broker, to find the lowest possible
        cost of the scenario on this machine.

        Return the measured values by name, which may be fewer than for a broker. Return None if the
        scenario has no such measurement.
        """
        return None

    def finish(self, brokers: Brokers, /) -> None:
        """Clean up after the last round, so that the next scenario finds idle brokers."""


class Scenario(BaseScenario[RunningBroker]):
    """A workload for a single broker."""

    # The first round may be slow while the files of the previous scenario are being deleted.
    warm_up_rounds: ClassVar[int] = 3


def per_gb(usage: Usage, value_bytes: int) -> Figures:
    """Return the throughput and resource usage of a round that transferred `value_bytes` bytes.

    CPU time is given per GB. MB and GB are 10^6 and 10^9 bytes.
    """
    gigabytes = value_bytes / 1e9
    return {
        "cpu_s_per_gb": usage.broker_cpu_s / gigabytes,
        "user_s_per_gb": usage.broker_user_s / gigabytes,
        "mb_per_s": value_bytes / 1e6 / usage.elapsed_s,
        "client_cpu_s_per_gb": usage.client_cpu_s / gigabytes,
        "page_faults_per_mb": usage.page_faults / value_bytes * 1e6,
        "other_cores_busy": usage.other_cores,
    }
