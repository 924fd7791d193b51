"""Runs scenarios on several Kafka implementations and collects the results.

The implementations take turns, one round at a time, so that all run under the same conditions.
"""

import shutil
import sys
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from harness.brokers.broker import RunningBroker, Software
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node

from bench.contestants import Contestants
from bench.scenario import BaseScenario, Figures, ReportedScenario
from minikafka.experiments.lab import machine_memory
from minikafka.experiments.lab.meters import Stopwatch
from minikafka.server.settings.safeguards import BROKER_FLUSH_COUNT, EMULATE_KAFKA

# Maps a scenario name and then a contestant name to the figures of each round.
Results = dict[str, dict[str, list[Figures]]]

FLOOR = "floor"
"""The key under which the benchmark results store the measurements of `bench.floor`, a minimal
server that shows the lowest possible cost on this machine.
"""
WARM_COMPILING_SHARE = 0.05
"""The share of a JVM's CPU time that its JIT compiler may use when the JVM is warm.

A JVM counts as warm once it stays within this share in two successive rounds.
"""
FIRST_WARM_UP_FACTOR = 3
"""The factor by which the warm-up time limit is multiplied for a broker's first scenario.

The first scenario needs longer because a JIT compiler has not compiled any code yet.
"""
_FASTER_PART_OF_WARM_UP = 0.8
SETTINGS = {
    "num.partitions": "1",
    "auto.create.topics.enable": "false",
    # Remove the topics of earlier rounds from the page cache before they are written to disk, and
    # before the next round is measured (see `ProduceBatches`).
    "log.segment.delete.delay.ms": "200",
    # By default, Apache Kafka does not remove the files of deleted topics in its first 30 s.
    "log.initial.task.delay.ms": "1000",
}


def round_order(contestants: Iterable[str], number: int) -> list[str]:
    """Return the order in which the compared implementations run in round `number` of a benchmark.
    The order also includes the minimal reference server in `bench.floor`.

    The order is reversed in every other round. The measured implementation (usually minikafka)
    always runs directly before or after each implementation that it is compared with.
    """
    subject, *others = contestants
    order = [FLOOR, *others[1:], subject, *others[:1]]
    return order[::-1] if number % 2 else order


def is_warm(compiling_shares: Sequence[float]) -> bool:
    """Return whether a JVM has warmed up, given its JIT compiler's CPU share in each round."""
    return len(compiling_shares) >= 2 and max(compiling_shares[-2:]) <= WARM_COMPILING_SHARE


class Comparison[Brokers: (RunningBroker, RunningCluster)](ABC):
    """Runs benchmark scenarios on several brokers or clusters and collects the results.

    Each named broker or cluster in `contestants` becomes one column of the report. Subclasses
    define how the brokers are started.
    """

    def __init__(self, contestants: Contestants, rounds: int, directory: Path) -> None:
        self.contestants = contestants
        self.rounds = rounds
        self.directory = directory
        self.results: Results = defaultdict(lambda: defaultdict(list))
        self.current = ""
        """The name of the scenario that is running, or that ran last."""
        self._started = time.perf_counter()

    def has_finished(self, scenario: ReportedScenario) -> bool:
        """Return whether every implementation has run all rounds of `scenario`."""
        rounds = self.results[scenario.name]
        return all(len(rounds[name]) == self.rounds for name in self.contestants)

    @abstractmethod
    def _running(
        self, name: str, directory: Path, scenarios: Sequence[BaseScenario[Brokers]]
    ) -> AbstractContextManager[Brokers]:
        """Return a context manager that provides the brokers of the implementation `name`.

        The brokers have the settings that `scenarios` need, and are killed when the block exits.
        """

    @abstractmethod
    def _pids(self, brokers: Brokers) -> list[int]:
        """Return the process ids of the running brokers."""

    def _on_fresh_brokers(self, scenarios: Sequence[BaseScenario[Brokers]]) -> None:
        """Run the scenarios on new brokers with empty storage in every round."""
        for number in range(self.rounds):
            for name in round_order(self.contestants, number):
                if name == FLOOR:
                    for scenario in scenarios:
                        self._floor_round(scenario)
                    continue
                self.current = scenarios[0].name
                directory = self.directory / f"{scenarios[0].name}-{name}-{number}"
                with self._running(name, directory, scenarios) as brokers:
                    for scenario in scenarios:
                        self._round(scenario, name, brokers)

    def _on_reused_brokers(self, scenarios: Sequence[BaseScenario[Brokers]]) -> None:
        """Run the scenarios on brokers that keep running between rounds.

        While one implementation is measured, the brokers of the other implementations are idle.
        """
        self.current = scenarios[0].name
        with ExitStack() as stack:
            running = {
                name: stack.enter_context(
                    self._running(name, self.directory / f"{scenarios[0].name}-{name}", scenarios)
                )
                for name in self.contestants
            }
            for scenario in scenarios:
                self.current = scenario.name
                for name, brokers in running.items():
                    scenario.prepare(brokers)
                    self._warm_up(scenario, name, brokers, is_first=scenario is scenarios[0])
                for number in range(self.rounds):
                    for name in round_order(self.contestants, number):
                        if name == FLOOR:
                            self._floor_round(scenario)
                        else:
                            self._round(scenario, name, running[name])
                for brokers in running.values():
                    scenario.finish(brokers)

    def _warm_up(
        self, scenario: BaseScenario[Brokers], name: str, brokers: Brokers, *, is_first: bool
    ) -> None:
        """Run the scenario's warm-up rounds, whose results are not reported.

        A broker with a JIT compiler runs additional rounds until it is warm or a time limit passes.
        Only a JVM shows that it is warm, because it compiles in separate threads. If the scenario
        has a faster round, that comes first. The ordinary rounds must still follow, because their
        other timing makes the compiler discard some of its code.
        """
        if not scenario.warm_up_rounds:
            return
        contestant = self.contestants[name]
        is_jvm = contestant.software is Software.APACHE
        limit_s = scenario.warm_up_at_most_s * (FIRST_WARM_UP_FACTOR if is_first else 1)
        started_s = time.perf_counter()

        def repeat(run: Callable[[Brokers], Figures], at_least: int, until_s: float) -> None:
            shares = [self._unreported_round(scenario, run, brokers) for _ in range(at_least)]
            if not contestant.has_jit:
                return
            while not (is_jvm and is_warm(shares)) and time.perf_counter() < started_s + until_s:
                shares.append(self._unreported_round(scenario, run, brokers))
            kind = "faster " if run is scenario.run_faster else ""
            done = f"{len(shares)} {kind}warm-up round(s) done"
            if is_jvm:
                done += "; JIT share of CPU per round: " + " ".join(f"{x:.0%}" for x in shares)
            self._print_progress(scenario, name, done)

        if scenario.run_faster is not None:
            repeat(scenario.run_faster, 0, limit_s * _FASTER_PART_OF_WARM_UP)
        repeat(scenario.run, scenario.warm_up_rounds, limit_s)

    def _unreported_round(
        self, scenario: BaseScenario[Brokers], run: Callable[[Brokers], Figures], brokers: Brokers
    ) -> float:
        """Run one warm-up round of a benchmark scenario, and return the fraction of the brokers'
        CPU time that was spent on JIT compilation.
        """
        machine_memory.touch(scenario.new_memory_bytes, self.directory)
        watch = Stopwatch(self._pids(brokers))
        run(brokers)
        usage = watch.read()
        return usage.compiling_s / usage.broker_cpu_s

    def _floor_round(self, scenario: BaseScenario[Brokers]) -> None:
        if type(scenario).run_floor is BaseScenario.run_floor:
            return  # The scenario has no floor, and touching memory would waste a second.
        self.current = scenario.name
        machine_memory.touch(scenario.new_memory_bytes, self.directory)
        if (figures := scenario.run_floor(self.directory)) is not None:
            self.results[scenario.name][FLOOR].append(figures)

    def _round(self, scenario: BaseScenario[Brokers], name: str, brokers: Brokers) -> None:
        self.current = scenario.name
        machine_memory.touch(scenario.new_memory_bytes, self.directory)
        figures = scenario.run(brokers)
        self.results[scenario.name][name].append(figures)
        shown = (f"{each.key} {figures[each.key]:.4g}" for each in scenario.figures)
        self._print_progress(scenario, name, ", ".join(shown))

    def _print_progress(self, scenario: BaseScenario[Brokers], name: str, what: str) -> None:
        elapsed_s = time.perf_counter() - self._started
        print(f"{elapsed_s:6.1f} s  {scenario.name:18} {name:12} {what}", file=sys.stderr)


def settings_for[Brokers: (RunningBroker, RunningCluster)](
    scenarios: Sequence[BaseScenario[Brokers]], usual: Mapping[str, str]
) -> dict[str, str]:
    """Return the settings with which every implementation runs the scenarios.

    The flush count changes nothing on minikafka, and Apache Kafka ignores the other key.
    """
    (flushes,) = {each.flushes for each in scenarios}
    durability = {BROKER_FLUSH_COUNT: "1"} if flushes else {EMULATE_KAFKA: "true"}
    return durability | dict(usual) | dict(item for each in scenarios for item in each.settings)


class BrokerComparison(Comparison[RunningBroker]):
    """Runs benchmark scenarios on a single broker for each compared Kafka implementation."""

    def run(self, scenarios: Sequence[BaseScenario[RunningBroker]]) -> None:
        """Run the benchmark scenarios on each Kafka implementation, and add the measurements of
        every round to `results`.

        In each round, the scenarios whose `fresh` attribute is true share one newly started broker
        for each implementation.
        """
        if fresh := [scenario for scenario in scenarios if scenario.fresh]:
            self._on_fresh_brokers(fresh)
        if reusing := [scenario for scenario in scenarios if not scenario.fresh]:
            self._on_reused_brokers(reusing)

    @contextmanager
    def _running(
        self, name: str, directory: Path, scenarios: Sequence[BaseScenario[RunningBroker]]
    ) -> Iterator[RunningBroker]:
        broker = Node(directory, self.contestants[name].software, node_id=0)
        broker.configure(settings_for(scenarios, SETTINGS))
        self.contestants[name].apply_to(broker)
        try:
            if scenarios[0].name != "start":
                broker.format()
                broker.start()
            yield broker
        finally:
            broker.kill()
            shutil.rmtree(directory)

    def _pids(self, brokers: RunningBroker) -> list[int]:
        return [brokers.pid]
