"""Runs many seeds of a workload, sums up what they covered, and shrinks those that fail."""

import gc
import logging
import multiprocessing
import signal
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, ProcessPoolExecutor, wait  # noqa: TID251  # Seeds run in parallel.
from itertools import combinations, islice
from typing import Final, NamedTuple

from minikafka.sim.cluster import findings, lost_disks, parameters
from minikafka.sim.cluster.cluster import NO_EXCEPTION, ClusterOutcome
from minikafka.sim.cluster.scenario import run_cluster
from minikafka.sim.cluster.schedule import shrink
from minikafka.sim.combined import catalog, windows
from minikafka.sim.combined import workload as combined
from minikafka.sim.queues import parameters as queues
from minikafka.sim.queues.scenario import run_queues
from minikafka.sim.rights import scenario as rights
from minikafka.sim.runner import Options
from minikafka.sim.transactions import parameters as transactions
from minikafka.sim.transactions.scenario import run_transactions
from minikafka.text.wording import some_of


class Workload(NamedTuple):
    """A function that runs a seed, its kinds of faults, and the rare events that it must cover."""

    run: Callable[..., ClusterOutcome]
    faults: Sequence[str]
    branches: Sequence[str]


WORKLOADS: Final = {
    "combined": Workload(combined.run_combined, tuple(catalog.FAULTS), combined.BRANCHES),
    "records": Workload(run_cluster, parameters.FAULTS, findings.BRANCHES),
    "transactions": Workload(run_transactions, transactions.FAULTS, transactions.BRANCHES),
    "queues": Workload(run_queues, queues.FAULTS, queues.BRANCHES),
    "rights": Workload(rights.run_rights, parameters.FAULTS, rights.BRANCHES),
    "disks": Workload(lost_disks.run_lost_disks, lost_disks.DISK_FAULTS, lost_disks.BRANCHES),
    "files": Workload(combined.run_files, combined.FILES_FAULTS, windows.BRANCHES),
}
_PAIRS_SHOWN: Final = 40


def run_seed(workload: str, options: Options, seed: int) -> ClusterOutcome:
    """Run one seed. An exception in the simulation itself fails the seed, but not the search."""
    began_s = time.process_time()  # noqa: TID251  # This is real time.
    # Garbage is collected once per seed, when all objects of the run have become unreachable.
    gc.disable()
    try:
        outcome = WORKLOADS[workload].run(seed, **options._asdict())
    except Exception:  # noqa: BLE001  # reported as a violation
        unknown = parameters.ClusterParameters(options.topology or "any", {})
        violations = [f"{NO_EXCEPTION}: {traceback.format_exc()}"]
        outcome = ClusterOutcome(seed, unknown, [], violations, 0, 0, 0.0, 0, 0, {}, {}, [], [])
    finally:
        # A full collection is needed now and then, because finalizers keep some objects alive.
        gc.collect(0 if seed % 20 else 2)
        gc.enable()
    return outcome._replace(cpu_s=time.process_time() - began_s)  # noqa: TID251  # This is real time.


def configure_logging(level: str) -> None:
    """Print log messages from `level` on. Spawned workers cannot import this from `__main__`."""
    handler = logging.StreamHandler()
    handler.setLevel(level)
    # The checkers need the warnings and errors even when the user does not want to see them.
    logging.basicConfig(
        level=min(handler.level, logging.WARNING),
        handlers=[handler],
        format="%(levelname)s %(message)s (%(name)s)",
    )


def run_in_processes(
    run: Callable[[int], ClusterOutcome], seeds: Iterator[int], jobs: int, init: Callable[[], None]
) -> Iterator[ClusterOutcome]:
    """Yield the outcomes as they finish. A seed is taken only when a process is free for it."""
    # The default way to start a worker differs between systems and versions of Python.
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(jobs, context, initializer=_start_worker, initargs=(init,)) as pool:
        running = {pool.submit(run, seed) for seed in islice(seeds, jobs)}
        while running:
            done, running = wait(running, return_when=FIRST_COMPLETED)
            running |= {pool.submit(run, seed) for seed in islice(seeds, len(done))}
            yield from (future.result() for future in done)


def _start_worker(init: Callable[[], None]) -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C ends a worker without a traceback.
    init()


def shrink_run(workload: str, options: Options, failed: ClusterOutcome) -> Options:
    """Return options with fewer faults and parts, with which the same guarantee is violated."""
    guarantee = failed.violations[0].partition(":")[0]

    def fails(trial: Options) -> bool:
        outcome = run_seed(workload, trial._replace(with_trace=False), failed.seed)
        return any(violation.startswith(guarantee) for violation in outcome.violations)

    def with_only(parts: list[str]) -> Options:
        removed = [name for name in failed.parts if name not in parts]
        return options._replace(keep=keep, omitted=(*options.omitted, *removed))

    numbers = [fault.number for fault in failed.schedule]
    keep = shrink(numbers, lambda kept: fails(options._replace(keep=kept)))
    return with_only(shrink(failed.parts, lambda kept: fails(with_only(kept))))


class Summary:
    """The totals of a search. Two features have *met* if one run had both."""

    def __init__(self, workload: str, options: Options) -> None:
        self.failed: list[int] = []
        self.missed_branches = list(WORKLOADS[workload].branches)
        self._has_pairs = workload == "combined"
        self.missed_pairs = set(combined.possible_pairs(options) if self._has_pairs else ())
        self._totals = dict.fromkeys(("cpu_s", "callbacks", "virtual_s", "acknowledged", "lost"), 0)
        self._injected: Counter[str] = Counter()
        self._reached: Counter[str] = Counter()
        self._layouts: Counter[str] = Counter()

    def add(self, outcome: ClusterOutcome) -> None:
        if outcome.violations:
            self.failed.append(outcome.seed)
        for name in self._totals:
            self._totals[name] += getattr(outcome, name)
        self._injected.update(outcome.injected)
        self._reached.update(outcome.reached)
        self._layouts[f"--nodes {outcome.parameters.topology}:"] += 1
        self.missed_branches = [each for each in self.missed_branches if each not in self._reached]
        self.missed_pairs -= set(combinations(sorted([*outcome.parts, *outcome.injected]), 2))

    def lines(self, first: int, seconds: float) -> Iterator[str]:
        count, totals = self._layouts.total(), self._totals
        yield (
            f"{count} seeds, {len(self.failed)} failed, {totals['cpu_s']:,.0f} s of CPU; "
            f"{60 * count / seconds:,.0f} seeds/min, "
            f"{totals['callbacks'] / seconds:,.0f} callbacks/s, "
            f"{totals['virtual_s'] / seconds:,.0f} virtual s/s, "
            f"{totals['virtual_s']:,.0f} virtual s"
        )
        yield (
            f"{totals['acknowledged']} records acknowledged, {totals['lost']} of them at risk; "
            f"faults: {_listed(self._injected)}"
        )
        yield f"seeds: {_listed(self._layouts)}; from {first} to {first + count - 1}"
        yield f"reached: {_listed(self._reached)}"
        yield f"not reached: {', '.join(self.missed_branches) or 'nothing'}"
        if self._has_pairs:
            pairs = [" + ".join(pair) for pair in sorted(self.missed_pairs)]
            yield f"pairs that never met: {some_of(pairs, _PAIRS_SHOWN) or 'none'}"
        if self.failed:
            yield f"failed seeds: {', '.join(map(str, sorted(self.failed)))}"


def _listed(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {counts[name]}" for name in sorted(counts))
