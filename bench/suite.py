"""The command line of the single-broker benchmark suites, such as `bench.storage`."""

import argparse
import resource
import tempfile
from pathlib import Path

from bench import report
from bench.__main__ import DIRECTORY_HELP, ONLY_HELP, ROUNDS_HELP, STRICT_HELP, contestants
from bench.comparison import BrokerComparison
from bench.scenario import Scenario


def run_suite(module: str, description: str | None, scenarios: list[Scenario]) -> int:
    """Run the scenarios selected on the command line, and return the exit status."""
    parser = argparse.ArgumentParser(prog=f"python -m {module}", description=description)
    parser.add_argument("--rounds", type=int, default=1, help=ROUNDS_HELP)
    parser.add_argument(
        "--only", action="append", choices=[each.name for each in scenarios], help=ONLY_HELP
    )
    parser.add_argument(
        "--reference",
        choices=["kafka", "none"],
        default="kafka",
        help="the Kafka implementation to compare with",
    )
    parser.add_argument("--directory", type=Path, help=DIRECTORY_HELP)
    parser.add_argument("--strict", action="store_true", help=STRICT_HELP)
    options = parser.parse_args()
    chosen = [each for each in scenarios if not options.only or each.name in options.only]
    # Apache Kafka keeps a file open for each partition.
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    competing = contestants("minikafka", options.reference)
    with tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=options.directory) as scratch:
        contest = BrokerComparison(competing, options.rounds, Path(scratch))
        contest.run([each for each in chosen if not each.fresh])
        for scenario in (each for each in chosen if each.fresh):
            # Run each fresh scenario separately, so that it gets empty storage.
            contest.run([scenario])
    names = list(competing)
    report.print_and_save(chosen, contest.results, names)
    return 1 if options.strict and report.missed(chosen, contest.results, names) else 0
