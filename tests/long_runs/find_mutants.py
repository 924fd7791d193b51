"""`PYTHONPATH=tests python -m long_runs.find_mutants [NAME…]`: how many seeds find each bug?

A line for each: the seed, the promise that it broke. 1 if one was not found within its number.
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
    """Look for the bugs named on the command line, or for all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="parts of the names; all by default")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    options = parser.parse_args()
    logging.basicConfig(level=logging.ERROR, handlers=[logging.NullHandler()])
    missed = 0
    for name, mutant in MUTANTS.items():
        if options.names and not any(part in name for part in options.names):
            continue
        started = time.process_time()
        found = mutant.find(options.first)
        seconds = time.process_time() - started
        told = f"NOT FOUND in {SEEDS}" if found is None else f"{found[0]:3}: {found[1][:110]}"
        sys.stdout.write(f"{name:60} {told} ({seconds:.1f} s of CPU)\n")
        sys.stdout.flush()
        missed += found is None
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
