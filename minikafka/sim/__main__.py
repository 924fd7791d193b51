"""The command `python -m minikafka.sim`, which runs one deterministic simulation per random seed.

For each failing seed, the command prints the violated guarantees and a command line that repeats
the run. `docs/internals/simulation.md` describes the options and has examples.
"""

import argparse
import os
import secrets  # noqa: TID251  # A search starts at a new seed.
import sys
import time
from collections.abc import Collection, Iterator
from functools import partial
from itertools import count, takewhile

from minikafka.sim.cluster import single_broker
from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.cluster.topologies import TOPOLOGIES
from minikafka.sim.combined import catalog
from minikafka.sim.runner import Options
from minikafka.sim.search import (
    WORKLOADS,
    Summary,
    configure_logging,
    run_in_processes,
    run_seed,
    shrink_run,
)

ONE_NODE = single_broker.TOPOLOGY
RECORDS = "records"
_INTERRUPTED = 130


def main() -> int:
    """Run the seeds that the command line selects, and return the exit status.

    The status is 1 if a run violates a guarantee. With `--all-branches`, it is also 1 if a rare
    event or a pair of features that the workload is meant to cover occurred in no run. Ctrl-C ends
    a search with the summary of the finished seeds.
    """
    arguments = _parse_arguments()
    workload, options = arguments.workload, _options(arguments)
    start_logging = partial(configure_logging, arguments.log_level)
    start_logging()
    summary, started = Summary(workload, options), time.perf_counter()  # noqa: TID251  # This is real time.
    run, seeds = partial(run_seed, workload, options), _seeds(arguments, started)
    jobs = arguments.jobs or os.process_cpu_count() or 1
    outcomes = run_in_processes(run, seeds, jobs, start_logging) if jobs > 1 else map(run, seeds)
    status = 0
    try:
        for outcome in outcomes:
            summary.add(outcome)
            _report(arguments, options, outcome)
    except KeyboardInterrupt:
        status = _INTERRUPTED
    if arguments.seed is None:
        print(*summary.lines(arguments.first, time.perf_counter() - started), sep="\n")  # noqa: TID251  # This is real time.
    has_missed = summary.missed_branches or summary.missed_pairs
    return 1 if summary.failed or (arguments.all_branches and has_missed) else status


def _report(arguments: argparse.Namespace, options: Options, outcome: ClusterOutcome) -> None:
    sys.stdout.writelines(f"{line}\n" for line in outcome.trace)
    if arguments.story:
        sys.stdout.writelines(f"{at:9.3f} s  {what}\n" for at, what in outcome.timeline)
    if outcome.violations or arguments.seed is not None:
        _print_outcome(arguments.workload, options, outcome)
    if outcome.violations and arguments.shrink:
        _print_shrunk(arguments.workload, shrink_run(arguments.workload, options, outcome), outcome)


def _options(arguments: argparse.Namespace) -> Options:
    faults = WORKLOADS[arguments.workload].faults
    if arguments.nodes == ONE_NODE and arguments.workload == RECORDS:
        faults = (*single_broker.FAULTS, *single_broker.STORAGE_FAULTS)
    if arguments.nodes == ONE_NODE and arguments.workload == "disks":
        raise SystemExit("the disks workload needs a node that survives. Add --nodes any.")
    if arguments.jobs < 0:
        raise SystemExit("--jobs must be 0 or more.")
    has_parts = arguments.workload in ("combined", "files")
    parts = (*catalog.PARTS, *catalog.FAULTS, *catalog.THEMES) if has_parts else ()
    return Options(
        topology=None if arguments.nodes == "any" else arguments.nodes,
        order=arguments.order,
        faults=None if arguments.faults is None else _names(arguments.faults, faults, "fault"),
        keep=None if arguments.keep is None else [int(n) for n in arguments.keep.split(",") if n],
        forced=_names(arguments.forced, parts, "part"),
        omitted=_names(arguments.omitted, parts, "part"),
        with_trace=arguments.trace,
        durability=arguments.durability,
        light=arguments.light,
    )


def _seeds(arguments: argparse.Namespace, started: float) -> Iterator[int]:
    if arguments.seed is not None:
        return iter([arguments.seed])
    if arguments.minutes is None:
        return iter(range(arguments.first, arguments.first + arguments.seeds))
    deadline = started + 60 * arguments.minutes
    return takewhile(lambda _: time.perf_counter() < deadline, count(arguments.first))  # noqa: TID251  # This is real time.


def _first_seed(text: str) -> int:
    return secrets.randbelow(10**9) if text == "random" else int(text)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m minikafka.sim",
        description="Run brokers, clients and faults in a deterministic simulation. Each seed "
        "produces one reproducible run. The exit status is 1 if a seed violates a guarantee.",
    )
    _add_seed_options(parser)
    parser.add_argument(
        "--nodes",
        choices=(ONE_NODE, *(topology for topology in TOPOLOGIES if topology != ONE_NODE), "any"),
        default=ONE_NODE,
        help="the cluster layout: a number of combined broker and controller nodes, "
        "CONTROLLERS+BROKERS for separate roles, or 'any' to let each seed choose (default: "
        "1)",
    )
    parser.add_argument(
        "--workload",
        choices=WORKLOADS,
        default=RECORDS,
        help="what to simulate. combined: each seed draws clients, features, operations and "
        "faults; records (the default): producers and consumers; transactions: "
        "transactions and KIP-848 groups; queues: share and streams groups; rights: ACL changes; "
        "disks: voters that lose their disks; files: logs that are deleted or moved during reads, "
        "on disks that refuse to rename or delete open files, as Windows does",
    )
    parser.add_argument(
        "--durability",
        choices=("page-cache", "fsync"),
        help="how the nodes of the 'records' workload store data: with 'fsync' they have the "
        "default settings and flush every record, and with 'page-cache' they emulate Kafka "
        "(default: each seed chooses, and most choose 'fsync')",
    )
    parser.add_argument(
        "--order",
        choices=("hosts", "shuffle"),
        default="hosts",
        help="the order of event loop callbacks: 'hosts' interleaves the simulated processes at "
        "random but keeps the order within each process, and 'shuffle' also reorders the "
        "callbacks within each process (default: hosts)",
    )
    _add_fault_options(parser)
    parser.add_argument(
        "--all-branches",
        action="store_true",
        help="exit with status 1 unless each difficult situation that the workload should cover, "
        "such as a log truncation or a pair of combined features, occurs in at least one seed",
    )
    parser.add_argument(
        "--light",
        action="store_true",
        help="produce fewer records between faults (applies only to '--workload records')",
    )
    _add_output_options(parser)
    return parser.parse_args()


def _add_seed_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--seed", type=int, help="run only this seed and print its result")
    parser.add_argument(
        "--seeds", type=int, default=100, help="the number of seeds to run (default: 100)"
    )
    parser.add_argument(
        "--minutes",
        type=float,
        help="keep running seeds for this many minutes, and ignore the count in --seeds",
    )
    parser.add_argument(
        "--first", type=_first_seed, default=0, help="the first seed, or 'random' (default: 0)"
    )
    parser.add_argument(
        "--jobs",
        type=int,
        default=1,
        help="the number of processes, or 0 for one per core (default: 1)",
    )


def _add_fault_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--with",
        dest="forced",
        default="",
        metavar="NAMES",
        help="a comma-separated list of the parts and faults that every combined seed has, if its "
        f"layout allows them. The parts are: {', '.join(catalog.PARTS)}. It can also name a theme: "
        f"{', '.join(catalog.THEMES)}.",
    )
    parser.add_argument(
        "--without",
        dest="omitted",
        default="",
        metavar="NAMES",
        help="the parts, faults and themes that no combined seed has. A seed without a transactor "
        "always has a writer.",
    )
    parser.add_argument(
        "--faults",
        help="a comma-separated list of the faults that seeds choose from, or 'none'. "
        "With this option, combined seeds draw no theme. "
        f"For records on one node: {', '.join(single_broker.FAULTS)}. Also, but only if named "
        "in this option: "
        f"{', '.join(single_broker.STORAGE_FAULTS)}. "
        + " ".join(f"For {name}: {', '.join(each.faults)}." for name, each in WORKLOADS.items()),
    )
    parser.add_argument(
        "--keep",
        help="inject only these faults of the seed's schedule, given as comma-separated fault "
        "numbers (--story and --shrink print the numbers)",
    )
    parser.add_argument(
        "--shrink",
        action="store_true",
        help="rerun a failing seed with fewer faults, operations and parts, and print a smaller "
        "run that violates the same guarantee",
    )


def _add_output_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--story", action="store_true", help="print a timeline of faults, elections and ISR changes"
    )
    parser.add_argument(
        "--trace",
        action="store_true",
        help="print every event, including packets and disk operations",
    )
    parser.add_argument(
        "--log-level",
        default="CRITICAL",
        help="the log level of the simulated brokers and clients (default: CRITICAL)",
    )


def _names(text: str, known: Collection[str], what: str) -> tuple[str, ...]:
    names = tuple(name.strip() for name in text.split(",") if name.strip() not in ("", "none"))
    if unknown := [name for name in names if name not in known]:
        raise SystemExit(
            f"unknown {what} for this workload and layout: {', '.join(unknown)}. --help lists the "
            f"{what}s."
        )
    return names


def _print_outcome(workload: str, options: Options, outcome: ClusterOutcome) -> None:
    status = "failed" if outcome.violations else "ok"
    print(
        f"seed {outcome.seed}: {status}, digest {outcome.digest:08x}, {outcome.callbacks} "
        f"callbacks, {outcome.virtual_s:.3f} virtual s, {outcome.acknowledged} records "
        f"acknowledged, {outcome.lost} of them at risk, faults {outcome.injected}"
    )
    for violation in outcome.violations[:10]:
        print(f"  {violation}")
    if outcome.violations:
        print(f"  again: {_command(workload, options, outcome.seed)}", flush=True)


def _print_shrunk(workload: str, smaller: Options, outcome: ClusterOutcome) -> None:
    for fault in outcome.schedule:
        if fault.number in (smaller.keep or ()):
            print(f"  fault {fault}")
    if parts := [name for name in outcome.parts if name not in smaller.omitted]:
        print(f"  parts: {', '.join(parts)}")
    print(f"  smaller: {_command(workload, smaller, outcome.seed)}", flush=True)


def _command(workload: str, options: Options, seed: int) -> str:
    """Return the command line that repeats a run."""
    flags = f"--nodes {options.topology or 'any'}"
    if workload != RECORDS:
        flags = f"--workload {workload} {flags}"
    elif options.durability:
        flags += f" --durability {options.durability}"
    flags += f" --order {options.order}{' --light' if options.light else ''}"
    for name, values in (
        ("faults", options.faults),
        ("with", options.forced or None),
        ("without", options.omitted or None),
        ("keep", options.keep),
    ):
        if values is not None:
            flags += f" --{name} {','.join(map(str, values))!r}"
    return f"python -m minikafka.sim --seed {seed} {flags}"


if __name__ == "__main__":
    sys.exit(main())
