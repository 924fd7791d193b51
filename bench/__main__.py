"""Compare minikafka with Apache Kafka, print tables with ratios, and save all rounds as JSON.

With --report, which `make bench` passes, also run the experiments and write all results to one HTML
page.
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

from bench import RESULTS, everyday, report
from bench.cluster.comparison import ClusterComparison
from bench.comparison import BASELINE, FIRST_WARM_UP_FACTOR, BrokerComparison, Results
from bench.everyday.load import Load, cold_notices, runnable
from bench.everyday.rounds import LoadFailed
from bench.everyday.secured import TlsComparison
from bench.machine_awake import machine_awake
from bench.page import Section, comparison_page
from bench.scenario import Scenario
from bench.scenarios import all_scenarios
from minikafka.experiments.catalogue import EXPERIMENTS
from minikafka.experiments.errors import missing_extra
from minikafka.experiments.experiment import Experiment, Options
from minikafka.experiments.lab.meters import OtherLoad
from minikafka.experiments.report.files import write_html
from minikafka.experiments.report.markdown import table_markdown
from minikafka.experiments.report.page import page_of
from minikafka.experiments.runner import (
    describe_plan,
    duration_text,
    interrupt_on_termination,
    run_all,
)

PAGE = RESULTS / "report.html"
# These are estimates of one round's duration on two idle cores, for an everyday load and for a
# scenario. The estimate for a scenario includes its share of the warm-up.
LOAD_ROUND_S = 4.0
ROUND_S = {Software.MINIKAFKA: 2.0, Software.APACHE: 5.0}
NAMES = {Software.MINIKAFKA: "minikafka", Software.APACHE: "Apache Kafka"}
BASELINE_HELP = (
    "compare with another checkout of minikafka instead of Apache Kafka; add --reference kafka "
    "to compare with both"
)
ROUNDS_HELP = "number of rounds per scenario (default: %(default)s)"
DIRECTORY_HELP = "where the brokers store their data (default: the system's temporary directory)"
STRICT_HELP = "exit with status 1 if a goal is missed"
ONLY_HELP = "run only this scenario; may be repeated"
EVERYDAY = (
    "Everyday loads",
    "These loads come from real clients: franz-go, confluent-kafka, aiokafka and "
    "kafka-producer-perf-test. The benchmark checks that no record is lost or duplicated.",
)
SINGLE_COSTS = (
    "Startup, memory and microbenchmarks",
    "A minimal client sends records of one size to one partition. The floor column shows the "
    "cost of a server that only moves the same bytes, which is the lower limit on this machine.",
)


def arguments() -> argparse.Namespace:
    software = [member.value for member in Software]
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help=ROUNDS_HELP)
    parser.add_argument(
        "--only",
        action="append",
        metavar="PREFIX",
        help=f"run only the scenarios whose names start with PREFIX; '{everyday.GROUP}' selects "
        f"the everyday loads, and '{everyday.TLS}' selects three of those loads with TLS",
    )
    parser.add_argument(
        "--warm-up",
        type=float,
        default=1.0,
        metavar="FACTOR",
        help="multiply the time limit for Apache Kafka's warm-up by FACTOR",
    )
    parser.add_argument(
        "--subject",
        choices=software,
        default="minikafka",
        help="the Kafka implementation to measure",
    )
    parser.add_argument(
        "--reference",
        choices=[*software, "none"],
        help="the Kafka implementation to compare with (default: kafka, which is skipped if Java "
        "17 or later is "
        "missing or Kafka cannot be downloaded)",
    )
    parser.add_argument("--directory", type=Path, help=DIRECTORY_HELP)
    parser.add_argument("--strict", action="store_true", help=STRICT_HELP)
    parser.add_argument("--baseline", type=Path, help=BASELINE_HELP)
    parser.add_argument("--list", action="store_true", help="list the scenarios and exit")
    parser.add_argument(
        "--report",
        action="store_true",
        help="write an HTML report; without --only, also run the experiments and include them",
    )
    parser.add_argument("--full", action="store_true", help="run the experiments at full size")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.report and find_spec("matplotlib") is None:
        parser.error(str(missing_extra("matplotlib")))
    return options


def contestants(
    subject: str, reference: str | None, baseline: Path | None = None
) -> dict[str, Software]:
    """Return the Kafka implementations to compare, keyed by their names in the report.

    `subject` is the implementation to measure, `reference` is the implementation to compare it
    with, and `baseline` is another checkout of minikafka. The default reference is Apache Kafka, or
    none if a baseline is given. Comparing Apache Kafka with itself shows the measurement noise.
    """
    if baseline is not None and not (baseline / "minikafka").is_dir():
        sys.exit(f"--baseline {baseline} is not a checkout of minikafka")
    if subject == "kafka" and not apache.available():
        sys.exit(
            "--subject kafka needs Apache Kafka, which is not available; install Java and Maven"
        )
    chosen = {NAMES[Software(subject)]: Software(subject)}
    reference = reference or ("none" if baseline else "kafka")
    if reference == "minikafka" or (reference == "kafka" and apache.available()):
        name = NAMES[Software(reference)]
        chosen[name if name not in chosen else f"{name} again"] = Software(reference)
    if baseline is not None:
        chosen[BASELINE] = Software.MINIKAFKA
    return chosen


def selected(only: list[str] | None) -> tuple[list[Load], list[Scenario]]:
    """Return the benchmarks that `--only` selects, as two lists: the workloads that real clients
    generate, and the single-broker microbenchmarks.

    Without `--only`, the TLS workloads and the microbenchmarks that are marked as extra are left
    out.
    """
    loads, scenarios = everyday.all_loads(), all_scenarios()
    if not only:
        return loads, [scenario for scenario in scenarios if not scenario.extra]
    if everyday.GROUP not in only:
        loads = [load for load in loads if load.name.startswith(tuple(only))]
    with_tls = everyday.secured_loads(everyday.TLS, 0.7)
    loads += [load for load in with_tls if load.name.startswith(tuple(only))]
    scenarios = [scenario for scenario in scenarios if scenario.name.startswith(tuple(only))]
    if not loads and not scenarios:
        sys.exit(f"no scenario name starts with {' or '.join(only)}")
    return loads, scenarios


def announce(
    options: argparse.Namespace,
    competing: dict[str, Software],
    loads: Sequence[Load],
    scenario_count: int,
    experiments: Sequence[Experiment],
) -> None:
    """Print which benchmarks will run and how long they are expected to take."""
    seconds = 0.0
    for software in competing.values():
        seconds += scenario_count * options.rounds * ROUND_S[software]
        seconds += len(loads) * (options.rounds + Load.warm_up_rounds) * LOAD_ROUND_S
        if software is Software.APACHE:
            seconds += sum(load.warm_up_at_most_s for load in loads)
            firsts = {load.node_count: load.warm_up_at_most_s for load in reversed(loads)}
            seconds += (FIRST_WARM_UP_FACTOR - 1) * sum(firsts.values())
    lines = [
        f"Running {len(loads) + scenario_count} scenario(s) with {options.rounds} round(s) each "
        f"on {', '.join(competing)}. This takes about {duration_text(seconds)}."
    ]
    if experiments:
        lines.append(describe_plan(experiments, Options(options.full)))
        seconds += sum(each.duration_s(options.full) for each in experiments)
    if options.report:
        lines.append(f"The report will be written to {PAGE} in about {duration_text(seconds)}.")
    print(*lines, sep="\n", end="\n\n", flush=True)


def compare(
    options: argparse.Namespace,
    competing: dict[str, Software],
    loads: Sequence[Load],
    scenarios: Sequence[Scenario],
) -> Results:
    """Run the given workloads and microbenchmarks on each compared Kafka implementation, and return
    the measurements of all rounds.

    Raises `LoadFailed` if a workload's client fails, or if records are lost or duplicated.
    """
    with tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=options.directory) as scratch:
        terms = (competing, options.rounds, Path(scratch), options.baseline)
        # The everyday loads run without `machine_awake`. In production a broker also sleeps between
        # requests under such a load, so waking it is part of the cost.
        with_tls = [load for load in loads if load.name.startswith(everyday.TLS)]
        load_comparison, tls_comparison = ClusterComparison(*terms), TlsComparison(*terms)
        load_comparison.run([load for load in loads if load not in with_tls])
        tls_comparison.run(with_tls)
        scenario_comparison = BrokerComparison(*terms)
        with machine_awake():
            scenario_comparison.run(scenarios)
    return load_comparison.results | tls_comparison.results | scenario_comparison.results


def main() -> int:
    options = arguments()
    loads, scenarios = selected(options.only)
    chosen: list[Load | Scenario] = [*loads, *scenarios]
    if options.list:
        print("\n".join(each.name for each in chosen))
        return 0
    for each in chosen:
        each.warm_up_at_most_s *= options.warm_up
    # The `idle-connections` scenario needs a thousand descriptors in this process and in the
    # broker, which inherits the limit.
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 65_536), hard))
    competing = contestants(options.subject, options.reference, options.baseline)
    loads, skipped = runnable(loads)
    if not loads and not scenarios:
        sys.exit("\n".join(skipped))
    for message in skipped:
        print(message)
    experiments = EXPERIMENTS if options.report and not options.only else ()
    announce(options, competing, loads, len(scenarios), experiments)
    other_load = OtherLoad()
    results, names = compare(options, competing, loads, scenarios), list(competing)

    both = (Section(*EVERYDAY, loads), Section(*SINGLE_COSTS, scenarios))
    sections = [section for section in both if section.scenarios]
    measured = [each for section in sections for each in section.scenarios]
    for section in sections:
        table = report.table(section.scenarios, results, names)
        print(f"\n{section.title}\n\n{table_markdown(table)}")
    path = report.write_json(measured, results, names)
    notices = skipped + cold_notices(loads, results)
    print("", *notices, report.closing_line(options.rounds, path), sep="\n", flush=True)
    if options.report:
        command = shlex.join(["python", "-m", "bench", *sys.argv[1:]])
        page = comparison_page(sections, results, names, command, other_load.cores(), notices)
        answers = run_all(experiments, Options(options.full), RESULTS, sys.stderr)
        write_html([page, *map(page_of, answers)], PAGE)
        print(f"\nThe report was written to {PAGE}")
        if len(answers) < len(experiments):
            return 1
    return 1 if options.strict and report.missed(measured, results, names) else 0


if __name__ == "__main__":
    try:
        with interrupt_on_termination():
            sys.exit(main())
    except LoadFailed as error:
        sys.exit(f"The benchmark failed: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
