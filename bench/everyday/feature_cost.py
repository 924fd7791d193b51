"""The command line of benchmarks that compare minikafka with and without one feature."""

import argparse
import sys
import tempfile
from pathlib import Path

from harness.broker import Software

from bench import report
from bench.__main__ import DIRECTORY_HELP, ONLY_HELP, ROUNDS_HELP, STRICT_HELP
from bench.cluster.comparison import ClusterComparison
from bench.everyday.load import Load, runnable
from bench.everyday.rounds import LoadFailed
from minikafka.experiments.runner import interrupt_on_termination


def run_feature_cost(
    name: str,
    description: str | None,
    loads: list[Load],
    comparison: type[ClusterComparison],
    contestants: dict[str, Software],
    rounds: int,
) -> int:
    """Run the command `python -m bench.<name>` and return its exit status.

    `rounds` is the default of the `--rounds` option.
    """
    parser = argparse.ArgumentParser(prog=f"python -m bench.{name}", description=description)
    parser.add_argument("--rounds", type=int, default=rounds, help=ROUNDS_HELP)
    parser.add_argument(
        "--only", action="append", choices=[each.name for each in loads], help=ONLY_HELP
    )
    parser.add_argument("--directory", type=Path, help=DIRECTORY_HELP)
    parser.add_argument("--strict", action="store_true", help=STRICT_HELP)
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    loads, skipped = runnable(
        [each for each in loads if not options.only or each.name in options.only]
    )
    if skipped:
        sys.exit("\n".join(skipped))
    with tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=options.directory) as scratch:
        contest = comparison(contestants, options.rounds, Path(scratch))
        try:
            with interrupt_on_termination():
                contest.run(loads)
        except LoadFailed as error:
            sys.exit(f"The benchmark failed: {error}")
        except KeyboardInterrupt:
            return 130
    names = list(contestants)
    report.print_and_save(loads, contest.results, names, prefix=f"{name}-")
    return 1 if options.strict and report.missed(loads, contest.results, names) else 0
