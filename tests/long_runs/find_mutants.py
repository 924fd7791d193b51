"""Search for the planted bugs, and print how many seeds it takes to find each one.

Run it as `PYTHONPATH=tests python -m long_runs.find_mutants [NAME...]`. Each output line has the
bug's name, the number of seeds, and the violated guarantee. The exit status is 1 if a bug is not
found within 300 seeds.
"""

import argparse
import logging
import sys
import time

from simulation import cluster_mutants, mutants, queue_mutants, transaction_mutants
from simulation.mutant import SEEDS

FAMILIES = {
    "broker": mutants.MUTANTS,
    "cluster": cluster_mutants.MUTANTS,
    "transactions": transaction_mutants.MUTANTS,
    "queues": queue_mutants.MUTANTS,
}
MUTANTS = {
    f"{family}: {name}": each for family, found in FAMILIES.items() for name, each in found.items()
}


def main() -> int:
    """Search for the bugs that the command line names, or for all of them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "names", nargs="*", help="search only for bugs whose names contain one of these strings"
    )
    parser.add_argument("--first", type=int, default=0, help="the first seed to try (default: 0)")
    options = parser.parse_args()
    logging.basicConfig(level=logging.ERROR, handlers=[logging.NullHandler()])
    missed = 0
    for name, mutant in MUTANTS.items():
        if options.names and not any(part in name for part in options.names):
            continue
        started = time.process_time()
        found = mutant.find(options.first)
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
