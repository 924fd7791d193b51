"""Compare minikafka with Apache Kafka on many partitions, and on a restart after kill -9."""

from collections.abc import Sequence

from bench.command_line import run_main
from bench.scenario import Scenario
from bench.storage.partitions import Partitions
from bench.storage.restart import Restart
from bench.storage.wide_requests import WideRequests
from bench.suite import run_suite


def all_scenarios() -> list[Scenario]:
    return [Partitions(1_000), Partitions(10_000), Restart(), WideRequests()]


def scenario_names() -> list[str]:
    return [each.name for each in all_scenarios()]


def main(words: Sequence[str]) -> int:
    return run_suite("bench.storage", __doc__, all_scenarios(), words)


if __name__ == "__main__":
    run_main(main)
