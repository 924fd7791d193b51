"""The command line of benchmarks that compare minikafka with and without one feature."""

import sys
from collections.abc import Sequence

from bench.cluster.comparison import ClusterComparison
from bench.command_line import suite_parser
from bench.contestants import Contestants
from bench.everyday.load import Load, runnable
from bench.running import reported_run


def run_feature_cost(
    name: str,
    description: str | None,
    loads: list[Load],
    comparison: type[ClusterComparison],
    contestants: Contestants,
    words: Sequence[str],
    rounds: int,
) -> int:
    """Run the command `python -m bench.<name>` and return its exit status.

    `rounds` is the default of the `--rounds` option.
    """
    names = [each.name for each in loads]
    options = suite_parser(f"bench.{name}", description, names, rounds).parse_args(words)
    loads, skipped = runnable(
        [each for each in loads if not options.only or each.name in options.only]
    )
    if skipped:
        sys.exit("\n".join(skipped))
    with reported_run(contestants, options, f"{name}-") as run:
        run.measure(comparison, loads)
    return run.exit_status()
