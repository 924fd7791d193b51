"""`python -m bench`: compare the brokers, print one table with ratios, write JSON.

With --report, as in `make bench`, the experiments follow, and one HTML page has all results.
"""

import argparse
import resource
import shlex
import sys
import tempfile
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path

from harness import apache
from harness.broker import Software

from bench import report
from bench.comparison import BASELINE, BrokerComparison
from bench.machine_awake import machine_awake
from bench.page import comparison_page
from bench.scenario import Scenario
from bench.scenarios import all_scenarios
from minikafka.experiments.catalogue import EXPERIMENTS
from minikafka.experiments.errors import missing_extra
from minikafka.experiments.experiment import Experiment, Options
from minikafka.experiments.lab.meters import OtherLoad
from minikafka.experiments.report.files import write_html
from minikafka.experiments.report.page import page_of
from minikafka.experiments.runner import (
    describe_plan,
    duration_text,
    interrupt_on_termination,
    run_all,
)

RESULTS = Path(__file__).with_name("results")
PAGE = RESULTS / "report.html"
# Of one round of one scenario on two idle cores, with its share of starting and warming up.
ROUND_S = {Software.MINIKAFKA: 2.0, Software.APACHE: 5.0}
NAMES = {Software.MINIKAFKA: "minikafka", Software.APACHE: "Apache Kafka"}


def arguments() -> argparse.Namespace:
    software = [member.value for member in Software]
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="alternations per scenario")
    parser.add_argument(
        "--only", action="append", metavar="PREFIX", help="scenarios whose names start like this"
    )
    parser.add_argument("--subject", choices=software, default="minikafka")
    parser.add_argument(
        "--reference",
        choices=[*software, "none"],
        default="kafka",
        help="left out when there is no Java ≥ 17, or no way to fetch Apache Kafka",
    )
    parser.add_argument(
        "--directory", type=Path, help="where the brokers keep their data (default: a scratch one)"
    )
    parser.add_argument(
        "--strict", action="store_true", help="exit 1 when a promise of the table is missed"
    )
    parser.add_argument("--baseline", type=Path, help="another checkout, in place of Apache Kafka")
    parser.add_argument("--list", action="store_true", help="name the scenarios and end")
    parser.add_argument(
        "--report",
        action="store_true",
        help="also run the experiments (not with --only) and write an HTML page",
    )
    parser.add_argument("--full", action="store_true", help="the full form of the experiments")
    options = parser.parse_args()
    if options.baseline:
        options.reference = "minikafka"
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.report and find_spec("matplotlib") is None:
        parser.error(str(missing_extra("matplotlib")))
    return options


def contestants(subject: str, reference: str, baseline: Path | None = None) -> dict[str, Software]:
    """Names for the report; Apache Kafka against itself shows what the noise is."""
    chosen = {NAMES[Software(subject)]: Software(subject)}
    if subject == "kafka" and not apache.available():
        sys.exit("--subject kafka needs Apache Kafka")
    if baseline is not None:
        if not (baseline / "minikafka").is_dir():
            sys.exit(f"{baseline} is no checkout of minikafka")
        return chosen | {BASELINE: Software.MINIKAFKA}
    if reference == "none" or (reference == "kafka" and not apache.available()):
        return chosen
    name = NAMES[Software(reference)]
    chosen[name if name not in chosen else f"{name} again"] = Software(reference)
    return chosen


def selected(only: list[str] | None) -> list[Scenario]:
    scenarios = all_scenarios()
    if not only:
        return [scenario for scenario in scenarios if not scenario.extra]
    chosen = [scenario for scenario in scenarios if scenario.name.startswith(tuple(only))]
    if not chosen:
        sys.exit(f"no scenario starts with {' or '.join(only)}")
    return chosen


def announce(
    options: argparse.Namespace, scenario_count: int, experiments: Sequence[Experiment]
) -> None:
    """Say what will happen and how long it takes, before anything is fetched or started."""
    brokers = [Software(each) for each in (options.subject, options.reference) if each != "none"]
    if apache.java() is None:
        brokers = [each for each in brokers if each is not Software.APACHE]
    seconds = scenario_count * options.rounds * sum(ROUND_S[each] for each in brokers)
    lines = [
        f"Benchmark of {' and '.join(NAMES[each] for each in brokers)}, about "
        f"{duration_text(seconds)}: {scenario_count} scenarios, {options.rounds} rounds each."
    ]
    if experiments:
        lines.append(describe_plan(experiments, Options(options.full)))
        seconds += sum(each.duration_s(options.full) for each in experiments)
    if options.report:
        lines.append(f"In about {duration_text(seconds)} the report will be in {PAGE}")
    print(*lines, sep="\n", end="\n\n", flush=True)


def main() -> int:
    options = arguments()
    scenarios = selected(options.only)
    if options.list:
        print("\n".join(scenario.name for scenario in scenarios))
        return 0
    # A thousand idle connections here and in the broker, which inherits the limit.
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 65_536), hard))
    experiments = EXPERIMENTS if options.report and not options.only else ()
    announce(options, len(scenarios), experiments)
    competing = contestants(options.subject, options.reference, options.baseline)
    other_load = OtherLoad()
    with tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=options.directory) as scratch:
        contest = BrokerComparison(competing, options.rounds, Path(scratch), options.baseline)
        with machine_awake():
            contest.run(scenarios)
    names = list(competing)
    print(report.table(scenarios, contest.results, names))
    path = report.write_json(scenarios, contest.results, names, RESULTS)
    print(f"\nMedians of {options.rounds} rounds; every round is in {path}", flush=True)
    if options.report:
        command = shlex.join(["python", "-m", "bench", *sys.argv[1:]])
        page = comparison_page(scenarios, contest.results, names, command, other_load.cores())
        results = run_all(experiments, Options(options.full), RESULTS, sys.stderr)
        write_html([page, *map(page_of, results)], PAGE)
        print(f"\nThe report: {PAGE}")
        if len(results) < len(experiments):
            return 1
    return 1 if options.strict and report.missed(scenarios, contest.results, names) else 0


if __name__ == "__main__":
    try:
        with interrupt_on_termination():
            sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
