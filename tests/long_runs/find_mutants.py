"""Search for the planted bugs, and print how many seeds it takes to find each one.

`make find-mutants` searches for all of them, and `ARGS` can name some. Each output line has the
bug's name, the number of seeds, and the violated guarantee. The exit status is 1 if a bug is not
found within 300 seeds.
"""

import argparse
import json
import logging
import sys
import time
from pathlib import Path

from mutants import (
    address_mutants,
    broker_mutants,
    careless_mutants,
    cluster_mutants,
    combined_mutants,
    expiry_mutants,
    journal_mutants,
    outdated_node_mutants,
    queue_mutants,
    replica_mutants,
    transaction_mutants,
)
from mutants.mutant import SEEDS

from minikafka.sim.combined.workload import run_combined

RECORDED = Path(__file__).parents[1] / "mutants" / "seeds.json"
FAMILIES = {
    "broker": broker_mutants.MUTANTS,
    "cluster": cluster_mutants.MUTANTS,
    "transactions": transaction_mutants.MUTANTS,
    "queues": queue_mutants.MUTANTS,
    "combined": combined_mutants.MUTANTS
    | address_mutants.MUTANTS
    | careless_mutants.MUTANTS
    | expiry_mutants.MUTANTS
    | journal_mutants.MUTANTS
    | outdated_node_mutants.MUTANTS
    | replica_mutants.MUTANTS,
}
MUTANTS = {
    f"{family}: {name}": each for family, found in FAMILIES.items() for name, each in found.items()
}


def recorded_seeds() -> dict[str, int]:
    return json.loads(RECORDED.read_text())


def main() -> int:
    """Search for the bugs that the command line names, or for all of them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "names", nargs="*", help="search only for bugs whose names contain one of these strings"
    )
    parser.add_argument("--first", type=int, default=0, help="the first seed to try (default: 0)")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--record",
        action="store_true",
        help="start at each bug's recorded seed, and record the seed that finds the bug",
    )
    mode.add_argument(
        "--unforced", action="store_true", help="search with ordinary seeds of 'combined'"
    )
    options = parser.parse_args()
    for part in options.names:
        if not any(part in name for name in MUTANTS):
            parser.error(f"no planted bug has {part!r} in its name")
    logging.basicConfig(level=logging.WARNING, handlers=[logging.NullHandler()])
    missed = 0
    for name, mutant in MUTANTS.items():
        if options.names and not any(part in name for part in options.names):
            continue
        started = time.process_time()
        first = recorded_seeds().get(name, options.first) if options.record else options.first
        found = (mutant._replace(run=run_combined) if options.unforced else mutant).find(first)
        if options.record and found is not None:
            seeds = recorded_seeds() | {name: first + found[0] - 1}
            RECORDED.write_text(json.dumps(seeds, indent=2, sort_keys=True) + "\n")
        seconds = time.process_time() - started
        output = (
            f"NOT FOUND in {SEEDS} seeds" if found is None else f"{found[0]:3}: {found[1][:110]}"
        )
        sys.stdout.write(f"{name:60} {output} ({seconds:.1f} s of CPU)\n")
        sys.stdout.flush()
        missed += found is None
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
