"""Runs the same rounds on two brokers in turn, so that both are measured under the same load."""

import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.broker import PROJECT, RunningBroker, Software

from bench.scenario import Figures, Scenario
from minikafka.experiments.lab import machine_memory

# Scenario name to contestant name to the figures of each round.
Results = dict[str, dict[str, list[Figures]]]

BASELINE = "baseline"
"""The contestant that is another checkout of minikafka."""
FLOOR = "floor"
"""Beside the contestants in `Results`, for the scenarios that have one."""
WARM_UP_AT_MOST_S = 12
SETTINGS = {
    "num.partitions": "1",
    "auto.create.topics.enable": "false",
    # Topics of past rounds leave the page cache before they are written back to the disk, and
    # before the next round is measured (see `ProduceBatches`).
    "log.segment.delete.delay.ms": "200",
    # Apache Kafka would remove no deleted topic in its first 30 s.
    "log.initial.task.delay.ms": "1000",
}


def turns(contestants: Iterable[str], number: int) -> list[str]:
    """The order in a round: it alternates, with the subject between floor and reference."""
    order = [FLOOR, *contestants]
    return order[::-1] if number % 2 else order


class Comparison:
    """Runs scenarios for the contestants, whose names are what the report shows."""

    def __init__(
        self,
        contestants: dict[str, Software],
        rounds: int,
        directory: Path,
        baseline: Path | None = None,
    ) -> None:
        self._baseline = baseline
        self.contestants = contestants
        self.rounds = rounds
        self.directory = directory
        self.results: Results = defaultdict(lambda: defaultdict(list))
        self._started = time.perf_counter()

    def run(self, scenarios: Sequence[Scenario]) -> None:
        if fresh := [scenario for scenario in scenarios if scenario.fresh]:
            self._on_fresh_brokers(fresh)
        if lasting := [scenario for scenario in scenarios if not scenario.fresh]:
            self._on_lasting_brokers(lasting)

    def _on_fresh_brokers(self, scenarios: Sequence[Scenario]) -> None:
        """Every round starts a broker on empty storage, which runs all scenarios."""
        for number in range(self.rounds):
            for name in turns(self.contestants, number):
                if name == FLOOR:
                    for scenario in scenarios:
                        self._floor_round(scenario)
                    continue
                broker = self._broker(name, f"{name}-{number}", scenarios)
                try:
                    if scenarios[0].name != "start":
                        broker.format()
                        broker.start()
                    for scenario in scenarios:
                        self._round(scenario, name, broker)
                finally:
                    broker.kill()

    def _on_lasting_brokers(self, scenarios: Sequence[Scenario]) -> None:
        """Both brokers keep running; one is idle while the other is measured."""
        with self._running_brokers(scenarios) as brokers:
            for scenario in scenarios:
                for name, broker in brokers.items():
                    scenario.prepare(broker)
                    self._warm_up(scenario, name, broker)
                for number in range(self.rounds):
                    for name in turns(self.contestants, number):
                        if name == FLOOR:
                            self._floor_round(scenario)
                        else:
                            self._round(scenario, name, brokers[name])
                for broker in brokers.values():
                    scenario.finish(broker)

    @contextmanager
    def _running_brokers(self, scenarios: Sequence[Scenario]) -> Iterator[dict[str, RunningBroker]]:
        brokers: dict[str, RunningBroker] = {}
        try:
            for name in self.contestants:
                broker = self._broker(name, name, scenarios)
                brokers[name] = broker
                broker.format()
                broker.start()
            yield brokers
        finally:
            for broker in brokers.values():
                broker.kill()

    def _broker(self, name: str, directory: str, scenarios: Sequence[Scenario]) -> RunningBroker:
        packages = self._baseline if self._baseline and name == BASELINE else PROJECT
        software = self.contestants[name]
        settings = SETTINGS | dict(item for each in scenarios for item in each.settings)
        return RunningBroker(self.directory / directory, settings, software, packages=packages)

    def _warm_up(self, scenario: Scenario, name: str, broker: RunningBroker) -> None:
        """Rounds that are not reported, until two in a row are no faster: a JVM needs some."""
        first = scenario.figures[0]
        best, without_gain, rounds = float("inf"), 0, 0
        until = time.perf_counter() + WARM_UP_AT_MOST_S
        # At least three: the first may have waited until files of the former scenario were deleted.
        # A long run can afford more, and on a slow machine a JVM needs them.
        while rounds < max(3, self.rounds // 2) or (
            without_gain < 2 and time.perf_counter() < until
        ):
            machine_memory.touch(scenario.new_memory_bytes, self.directory)
            figure = scenario.run(broker)[first.key] ** (-1 if first.more_is_better else 1)
            without_gain = without_gain + 1 if figure > best * 0.93 else 0
            best = min(best, figure)
            rounds += 1
        self._say(f"{scenario.name:18} {name:12} warmed up by {rounds} rounds")

    def _say(self, what: str) -> None:
        print(f"{time.perf_counter() - self._started:6.1f} s  {what}", file=sys.stderr)

    def _floor_round(self, scenario: Scenario) -> None:
        machine_memory.touch(scenario.new_memory_bytes, self.directory)
        if (figures := scenario.run_floor(self.directory)) is not None:
            self.results[scenario.name][FLOOR].append(figures)

    def _round(self, scenario: Scenario, name: str, broker: RunningBroker) -> None:
        machine_memory.touch(scenario.new_memory_bytes, self.directory)
        figures = scenario.run(broker)
        self.results[scenario.name][name].append(figures)
        first = scenario.figures[0]
        self._say(
            f"{scenario.name:18} {name:12} {first.label}: {figures[first.key]:.4g} {first.unit}"
        )
