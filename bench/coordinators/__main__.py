"""Compare transactions, consumer groups, committed offsets and queues with Apache Kafka."""

from collections.abc import Sequence

from bench.command_line import run_main
from bench.coordinators.groups import Heartbeats, Rebalances
from bench.coordinators.offsets import OffsetsLoad
from bench.coordinators.queues import Queue
from bench.coordinators.transactions import Transactions
from bench.scenario import Scenario
from bench.suite import run_suite


def all_scenarios() -> list[Scenario]:
    return [*map(Transactions, (1, 10, 1_000)), Heartbeats(), Rebalances(), OffsetsLoad(), Queue()]


def scenario_names() -> list[str]:
    return [each.name for each in all_scenarios()]


def main(words: Sequence[str]) -> int:
    return run_suite("bench.coordinators", __doc__, all_scenarios(), words)


if __name__ == "__main__":
    run_main(main)
