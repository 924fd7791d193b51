"""The command `python -m minikafka.sim`, which runs one deterministic simulation per random seed.

For each failing seed, the command prints the violated guarantees and a command line that repeats
the run. `docs/internals/simulation.md` describes the options and has examples.
"""

import argparse
import gc
import logging
import os
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial

from minikafka.sim.cluster import lost_disks, single_broker
from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.cluster.findings import BRANCHES
from minikafka.sim.cluster.parameters import FAULTS as CLUSTER_FAULTS
from minikafka.sim.cluster.scenario import run_cluster
from minikafka.sim.cluster.schedule import shrink
from minikafka.sim.cluster.topologies import TOPOLOGIES
from minikafka.sim.files import scenario as files
from minikafka.sim.queues import parameters as queues
from minikafka.sim.queues.scenario import run_queues
from minikafka.sim.rights import scenario as rights
from minikafka.sim.transactions import parameters as transactions
from minikafka.sim.transactions.scenario import run_transactions

ONE_NODE = single_broker.TOPOLOGY
RECORDS, TRANSACTIONS, RIGHTS, DISKS = "records", "transactions", "rights", "disks"
QUEUES, FILES = "queues", "files"
_BRANCHES = {
    RECORDS: BRANCHES,
    TRANSACTIONS: transactions.BRANCHES,
    QUEUES: queues.BRANCHES,
    RIGHTS: rights.BRANCHES,
    DISKS: lost_disks.BRANCHES,
    FILES: files.BRANCHES,
}
_FAULTS = {
    TRANSACTIONS: transactions.FAULTS,
    QUEUES: queues.FAULTS,
    DISKS: lost_disks.DISK_FAULTS,
    FILES: files.FAULTS,
}


def main() -> int:
    """Run a simulation for each random seed that the command line selects, and return the exit
    status.

    The status is 1 if a run violates a guarantee. With `--all-branches`, it is also 1 if one of the
    rare events that the workload is meant to cover, such as a log truncation, occurred in no run.
    """
    options = _options()
    handler = logging.StreamHandler()
    handler.setLevel(options.log_level)
    # The checkers need the ERROR log records even when the user does not want to see them.
    logging.basicConfig(
        level=min(handler.level, logging.ERROR),
        handlers=[handler],
        format="%(levelname)s %(message)s (%(name)s)",
    )
    outcomes: list[ClusterOutcome] = []
    started = time.perf_counter()
    is_one = options.seed is not None
    for seed in [options.seed] if is_one else _seeds(options, started):
        # Garbage is collected once per seed, when all objects of the run have become unreachable.
        # The next seed then reuses their memory.
        gc.disable()
        outcome = run(seed, options)
        # A full collection is needed now and then, because finalizers keep some objects alive.
        gc.collect(0 if len(outcomes) % 20 else 2)
        gc.enable()
        # The traces and timelines of thousands of seeds would fill the memory.
        outcomes.append(outcome._replace(trace=[], timeline=[]))
        sys.stdout.writelines(f"{line}\n" for line in outcome.trace)
        if options.story:
            sys.stdout.writelines(f"{at:9.3f} s  {what}\n" for at, what in outcome.timeline)
        if outcome.violations or is_one:
            _print_outcome(outcome, options)
        if outcome.violations and options.shrink:
            _print_shrunk(outcome, options)
    branches = _BRANCHES[options.workload]
    missed = [name for name in branches if not any(name in each.reached for each in outcomes)]
    if not is_one:
        _summarize(outcomes, time.perf_counter() - started, missed)
    has_failed = any(outcome.violations for outcome in outcomes)
    return 1 if has_failed or (options.all_branches and missed) else 0


def run(seed: int, options: argparse.Namespace) -> ClusterOutcome:
    """Run one simulation from `seed`, with the workload and the faults that the command line
    selects.
    """
    known = _FAULTS.get(options.workload, CLUSTER_FAULTS)
    only_by_name: tuple[str, ...] = ()
    if options.nodes == ONE_NODE and options.workload == RECORDS:
        known, only_by_name = single_broker.FAULTS, single_broker.STORAGE_FAULTS
    workloads: dict[str, Callable[..., ClusterOutcome]] = {
        RECORDS: partial(run_cluster, light=options.light, durability=options.durability),
        TRANSACTIONS: run_transactions,
        QUEUES: run_queues,
        RIGHTS: rights.run_rights,
        DISKS: lost_disks.run_lost_disks,
        FILES: files.run_files,
    }
    return workloads[options.workload](
        seed,
        topology=None if options.nodes == "any" else options.nodes,
        order=options.order,
        faults=_fault_names(options.faults, known, only_by_name),
        keep=None if options.keep is None else [int(n) for n in options.keep.split(",") if n],
        with_trace=options.trace,
    )


def _seeds(options: argparse.Namespace, started: float) -> Iterator[int]:
    seed = options.first
    if options.minutes is None:
        yield from range(seed, seed + options.seeds)
        return
    while time.perf_counter() - started < 60 * options.minutes:
        yield seed
        seed += 1


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m minikafka.sim",
        description="Run brokers, clients and faults in a deterministic simulation. Each seed "
        "produces one reproducible run. The exit status is 1 if a seed violates a guarantee.",
    )
    parser.add_argument("--seed", type=int, help="run only this seed and print its result")
    parser.add_argument(
        "--seeds", type=int, default=100, help="the number of seeds to run (default: 100)"
    )
    parser.add_argument(
        "--minutes",
        type=float,
        help="keep running seeds for this many minutes, and ignore the count in --seeds",
    )
    parser.add_argument("--first", type=int, default=0, help="the first seed to run (default: 0)")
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
        choices=(RECORDS, TRANSACTIONS, QUEUES, RIGHTS, DISKS, FILES),
        default=RECORDS,
        help="what to simulate. records (the default): producers and consumers; transactions: "
        "transactions and KIP-848 groups; queues: share and streams groups; rights: ACL changes; "
        "disks: voters that lose their disks; files: logs that are deleted or moved during reads, "
        "on disks that refuse to rename or delete open files, as Windows does",
    )
    parser.add_argument(
        "--durability",
        choices=("page-cache", "fsync"),
        default="page-cache",
        help="how the 'records' workload stores data on a single node: 'fsync' flushes every "
        "record to disk "
        "(flush.messages=1), and 'page-cache' does not (default: page-cache)",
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
        "such as a log truncation, occurs in at least one seed",
    )
    parser.add_argument(
        "--light",
        action="store_true",
        help="produce fewer records between faults (applies only to '--workload records')",
    )
    _add_output_options(parser)
    return parser.parse_args()


def _add_fault_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--faults",
        help="a comma-separated list of the faults that seeds choose from, or 'none'. "
        f"For one node: {', '.join(single_broker.FAULTS)}. Also for one node, but only if named "
        "in this option: "
        f"{', '.join(single_broker.STORAGE_FAULTS)}. "
        f"For clusters: {', '.join(CLUSTER_FAULTS)}. "
        f"For the transactions workload: {', '.join(transactions.FAULTS)}. "
        f"For the queues workload: {', '.join(queues.FAULTS)}. "
        f"For the disks workload: {', '.join(lost_disks.DISK_FAULTS)}. "
        f"For the files workload: {', '.join(files.FAULTS)}.",
    )
    parser.add_argument(
        "--keep",
        help="inject only these faults of the seed's schedule, given as comma-separated fault "
        "numbers (--story and --shrink print the numbers)",
    )
    parser.add_argument(
        "--shrink",
        action="store_true",
        help="rerun a failing seed with fewer faults, and print a reduced set of faults that "
        "still causes a failure",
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


def _fault_names(
    text: str | None, known: tuple[str, ...], only_by_name: tuple[str, ...] = ()
) -> tuple[str, ...]:
    if text is None:
        return known
    names = tuple(name.strip() for name in text.split(",") if name.strip() not in ("", "none"))
    unknown = [name for name in names if name not in (*known, *only_by_name)]
    if unknown:
        raise SystemExit(
            f"unknown fault for this workload and layout: {', '.join(unknown)}. --help lists the "
            "faults."
        )
    return names


def _print_outcome(outcome: ClusterOutcome, options: argparse.Namespace) -> None:
    status = "failed" if outcome.violations else "ok"
    print(
        f"seed {outcome.seed}: {status}, digest {outcome.digest:08x}, {outcome.callbacks} "
        f"callbacks, {outcome.virtual_s:.3f} virtual s, {outcome.acknowledged} records "
        f"acknowledged, {outcome.lost} of them at risk, faults {outcome.injected}"
    )
    for violation in outcome.violations[:10]:
        print(f"  {violation}")
    if outcome.violations:
        print(f"  again: {command(outcome.seed, options)}")


def _print_shrunk(outcome: ClusterOutcome, options: argparse.Namespace) -> None:
    def fails(keep: list[int]) -> bool:
        trial = argparse.Namespace(**{**vars(options), "trace": False})
        trial.keep = ",".join(map(str, keep))
        return bool(run(outcome.seed, trial).violations)

    kept = shrink([fault.number for fault in outcome.schedule], fails)
    for fault in outcome.schedule:
        if fault.number in kept:
            print(f"  fault {fault}")
    again = command(outcome.seed, argparse.Namespace(**{**vars(options), "keep": None}))
    print(f"  smaller: {again} --keep {','.join(map(str, kept))!r}")


def command(seed: int, options: argparse.Namespace) -> str:
    """Return the command line that repeats the simulation run with this seed and these options."""
    flags = f"--order {options.order}"
    if options.workload != RECORDS:
        flags = f"--workload {options.workload} --nodes {options.nodes} {flags}"
    elif options.nodes == ONE_NODE:
        flags = f"--durability {options.durability} {flags}"
    else:
        flags = f"--nodes {options.nodes} {flags}"
    if options.light:
        flags += " --light"
    for name in ("faults", "keep"):
        if getattr(options, name) is not None:
            flags += f" --{name} {getattr(options, name)!r}"
    return f"python -m minikafka.sim --seed {seed} {flags}"


def _summarize(outcomes: list[ClusterOutcome], seconds: float, missed: list[str]) -> None:
    failed = sum(bool(outcome.violations) for outcome in outcomes)
    callbacks = sum(outcome.callbacks for outcome in outcomes)
    virtual_s = sum(outcome.virtual_s for outcome in outcomes)
    print(
        f"{len(outcomes)} seeds, {failed} failed, {sum(os.times()[:2]):,.0f} s of CPU; "
        f"{60 * len(outcomes) / seconds:,.0f} seeds/min, {callbacks / seconds:,.0f} callbacks/s, "
        f"{virtual_s / seconds:,.0f} virtual s/s, {virtual_s:,.0f} virtual s"
    )
    print(
        f"{sum(outcome.acknowledged for outcome in outcomes)} records acknowledged, "
        f"{sum(outcome.lost for outcome in outcomes)} of them at risk; faults: "
        + _counts([outcome.injected for outcome in outcomes])
    )
    topologies = [{f"--nodes {outcome.parameters.topology}:": 1} for outcome in outcomes]
    print(f"seeds: {_counts(topologies)}")
    print(f"reached: {_counts([outcome.reached for outcome in outcomes])}")
    print(f"not reached: {', '.join(missed) or 'nothing'}")


def _counts(counted: list[dict[str, int]]) -> str:
    total: dict[str, int] = {}
    for counts in counted:
        for name, times in counts.items():
            total[name] = total.get(name, 0) + times
    return ", ".join(f"{name} {total[name]}" for name in sorted(total))


if __name__ == "__main__":
    sys.exit(main())
