"""The command line of the single-broker benchmark suites, such as `bench.storage`."""

from collections.abc import Sequence

from bench.command_line import suite_parser
from bench.comparison import BrokerComparison
from bench.contestants import contestants
from bench.running import reported_run
from bench.scenario import Scenario


def run_suite(
    module: str, description: str | None, scenarios: Sequence[Scenario], words: Sequence[str]
) -> int:
    """Run the scenarios that the arguments `words` select, and return the exit status."""
    options = suite_parser(module, description, [each.name for each in scenarios]).parse_args(words)
    chosen = [each for each in scenarios if not options.only or each.name in options.only]
    competing = contestants(
        options.subject, options.reference, options.baseline, options.interpreter
    )
    with reported_run(competing, options, f"{module.removeprefix('bench.')}-") as run:
        run.measure(BrokerComparison, [each for each in chosen if not each.fresh])
        for scenario in (each for each in chosen if each.fresh):
            # Run each fresh scenario separately, so that it gets empty storage.
            run.measure(BrokerComparison, [scenario])
    return run.exit_status()
