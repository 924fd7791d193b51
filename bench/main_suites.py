"""Runs the suites `everyday`, `calm`, `variants`, `tls`, `slow` and `micro` for one report."""

import argparse
import shlex
import sys
from collections.abc import Sequence
from importlib.util import find_spec

from harness.brokers.broker import Software

from bench import RESULTS, everyday, price
from bench.catalogue import CALM, MICRO, SLOW, TLS, VARIANTS, Selection, Suite
from bench.cluster.comparison import ClusterComparison
from bench.command_line import not_installed
from bench.comparison import FIRST_WARM_UP_FACTOR, BrokerComparison
from bench.contestants import Contestants, contestants
from bench.everyday.calm import calm_loads
from bench.everyday.load import Load, cold_notices, runnable
from bench.everyday.secured import TlsComparison
from bench.everyday.variants import variant_loads
from bench.machine_awake import machine_awake
from bench.neighbours import slow_disk
from bench.neighbours.comparison import SlowDiskComparison
from bench.page import Section, comparison_page
from bench.running import Run, measuring
from bench.saturation import legend
from bench.scenario import Scenario
from bench.scenarios import all_scenarios
from minikafka.experiments.catalogue import EXPERIMENTS
from minikafka.experiments.experiment import Experiment, Options
from minikafka.experiments.report.files import write_html
from minikafka.experiments.report.markdown import table_markdown
from minikafka.experiments.report.page import page_of
from minikafka.experiments.runner import (
    describe_plan,
    duration_text,
    interrupt_on_termination,
    run_all,
)
from minikafka.experiments.table import Table

PAGE = RESULTS / "report.html"
# These are estimates of one round's duration on two idle cores, for an everyday load, a calm
# load and a scenario. The estimate for a scenario includes its share of the warm-up.
LOAD_ROUND_S = 4.0
CALM_ROUND_S = 6.5
ROUND_S = {Software.MINIKAFKA: 2.0, Software.APACHE: 5.0}
_FLUSHING = (
    'In the loads with "flushed" in their names, minikafka has its default, and Apache Kafka has '
    "log.flush.interval.messages=1. In the others, Apache Kafka has its default, and minikafka has "
    "minikafka.emulate.kafka=true."
)
LOADS = (
    "Everyday loads",
    "These loads come from real clients: franz-go, confluent-kafka, aiokafka and "
    "kafka-producer-perf-test. The benchmark checks that no record is lost or duplicated. "
    + _FLUSHING,
)
CALM_LOADS = (
    "Calm loads",
    "These loads of real clients are meant to leave the machine at least half idle. Nearly every "
    "record is then produced in its own request. The CPU time includes the broker's idle work. "
    + _FLUSHING,
)
SINGLE_COSTS = (
    "Startup, memory and microbenchmarks",
    "A minimal client sends records of one size to one partition. The floor column shows the "
    "cost of a server that only moves the same bytes, which is the lower limit on this machine.",
)


def scenarios_of(suite_name: str) -> Sequence[Load | Scenario]:
    if suite_name == MICRO.name:
        return all_scenarios()
    if suite_name == CALM.name:
        return calm_loads()
    if suite_name == VARIANTS.name:
        return variant_loads()
    if suite_name == TLS.name:
        return everyday.secured_loads(TLS.name, flushes=False)
    if suite_name == SLOW.name:
        return everyday.slow_disk_loads()
    return everyday.all_loads()


def selected(selection: Selection) -> tuple[list[Load], list[Scenario]]:
    """Return the selected loads of real clients, and the selected microbenchmarks."""
    chosen = [
        each
        for suite, names in selection.items()
        for each in scenarios_of(suite.name)
        if each.name in names or (None in names and not each.extra)
    ]
    loads = [each for each in chosen if isinstance(each, Load)]
    return loads, [each for each in chosen if isinstance(each, Scenario)]


def _split(loads: Sequence[Load], suite: Suite) -> tuple[list[Load], list[Load]]:
    """Return the other loads, and those whose names start with the name of `suite`."""
    own = [load for load in loads if load.name.startswith(suite.name)]
    return [load for load in loads if load not in own], own


def _runnable(loads: Sequence[Load]) -> tuple[list[Load], list[str]]:
    """Return the loads whose clients and disks are available, and why the others are skipped."""
    others, slow = _split(loads, SLOW)
    if slow and (reason := slow_disk.why_unavailable()):
        others, skipped = runnable(others)
        return others, [f"Skipping the suite {SLOW.name} because {reason}.", *skipped]
    return runnable(loads)


def announce(
    options: argparse.Namespace,
    competing: Contestants,
    loads: Sequence[Load],
    scenario_count: int,
    experiments: Sequence[Experiment],
) -> None:
    """Print which benchmarks will run and how long they are expected to take."""
    seconds = 0.0
    for contestant in competing.values():
        seconds += scenario_count * options.rounds * ROUND_S[contestant.software]
        for group, round_s in zip(_split(loads, CALM), (LOAD_ROUND_S, CALM_ROUND_S), strict=True):
            seconds += len(group) * (options.rounds + Load.warm_up_rounds) * round_s
            if contestant.has_jit:
                seconds += sum(load.warm_up_at_most_s for load in group)
                firsts = {(e.node_count, e.flushes): e.warm_up_at_most_s for e in reversed(group)}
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


def compare(run: Run, loads: Sequence[Load], scenarios: Sequence[Scenario]) -> None:
    # The everyday loads run without `machine_awake`. In production a broker also sleeps between
    # requests under such a load, so waking it is part of the cost.
    loads, calm = _split(loads, CALM)
    loads, with_tls = _split(loads, TLS)
    loads, slow = _split(loads, SLOW)
    run.measure(ClusterComparison, loads)
    # The calm loads get new brokers, so that their results do not depend on the other suites.
    run.measure(ClusterComparison, calm)
    run.measure(TlsComparison, with_tls)
    run.measure(SlowDiskComparison, slow)
    with machine_awake():
        run.measure(BrokerComparison, scenarios)


def _price(run: Run) -> Table | None:
    loads = (each for each in run.finished if isinstance(each, Load))
    return price.price_table([(e, e.unflushed) for e in loads if e.unflushed], run.results)


def print_and_save(run: Run, skipped: Sequence[str]) -> tuple[list[Section], list[str]]:
    """Report the finished scenarios, and return the sections and notices for the HTML page."""
    saved = run.save()  # Save first, because the terminal may be gone.
    loads = [each for each in run.finished if isinstance(each, Load)]
    scenarios = [each for each in run.finished if isinstance(each, Scenario)]
    others, calm = _split(loads, CALM)
    kinds = (Section(*LOADS, others), Section(*CALM_LOADS, calm), Section(*SINGLE_COSTS, scenarios))
    sections = [section for section in kinds if section.scenarios]
    for section in sections:
        print(f"\n{section.title}\n\n{run.markdown(section.scenarios)}")
    if table := _price(run):
        print(f"\n{price.TITLE}\n\n{table_markdown(table)}\n\n{price.INTRODUCTION}")
    notices = [*skipped, *run.failures, *cold_notices(loads, run.results)]
    explanation = [legend(run.names)] if loads else []
    print("", *explanation, *notices, saved, sep="\n", flush=True)
    return sections, notices


def run_selection(selection: Selection, options: argparse.Namespace) -> int:
    """Run the selected scenarios with the options of `python -m bench`. Return the exit status."""
    if options.report and find_spec("matplotlib") is None:
        sys.exit(not_installed("matplotlib"))
    loads, scenarios = selected(selection)
    chosen: list[Load | Scenario] = [*loads, *scenarios]
    for each in chosen:
        each.warm_up_at_most_s *= options.warm_up
    competing = contestants(
        options.subject, options.reference, options.baseline, options.interpreter
    )
    loads, skipped = _runnable(loads)
    if not loads and not scenarios:
        sys.exit("\n".join(skipped))
    for message in skipped:
        print(message)
    experiments = EXPERIMENTS if options.report and not (options.only or options.quick) else ()
    announce(options, competing, loads, len(scenarios), experiments)
    with measuring(options.directory) as scratch:
        run = Run(competing, options, scratch)
        try:
            compare(run, loads, scenarios)
        finally:
            sections, notices = print_and_save(run, skipped)
    if options.report and sections:
        command = shlex.join(["python", "-m", "bench", *sys.argv[1:]])
        cores = run.other_load_cores
        page = comparison_page(
            sections, run.results, run.names, command, cores, notices, _price(run)
        )
        with interrupt_on_termination():
            answers = run_all(experiments, Options(options.full), RESULTS, sys.stderr)
        write_html([page, *map(page_of, answers)], PAGE)
        print(f"\nThe report was written to {PAGE}")
        if len(answers) < len(experiments):
            return 1
    return run.exit_status()
