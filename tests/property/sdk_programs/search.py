"""Runs random programs that use the SDK, and prints the arguments that repeat each failure.

    PYTHONHASHSEED=0 PYTHONPATH=tests python -m property.sdk_programs.search --seeds 1000 --jobs 2

No program may lose a record or commit a partial transaction. The faults of the simulated clusters
include a coordinator that is cut off from its peers. `--shrink --verbose` simplifies a failing
program and prints its timeline.

`make sdk-programs` takes 10 minutes for 1,000 programs. `SEEDS`, `SEED` and `JOBS` set the number
of programs, the first seed and the cores.
"""

import logging
import secrets
import sys
import traceback
from argparse import ArgumentParser
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from property.sdk_programs.kinds import (
    ALL_FEATURES,
    KINDS,
    arguments_of,
    draw_features,
    run_program,
)


def attempt(kind, seed, features):
    """Run one program. Return its failure in one line, or "", and its timeline."""
    try:
        return "", run_program(kind, seed, features)
    except Exception as error:  # noqa: BLE001  # The search continues after a failure.
        return repr(error), "".join(traceback.format_exception(error))


def try_seed(options, seed):
    """Return whether a seed's program has failed, and the text to print."""
    logging.getLogger().handlers = [logging.NullHandler()]
    kind = options.kind or list(KINDS)[seed % len(KINDS)]
    features = draw_features(kind, seed) if options.only is None else set(options.only)
    failure, timeline = attempt(kind, seed, features)
    for name in sorted(features) if failure and options.shrink else ():
        if (smaller := attempt(kind, seed, features - {name}))[0]:
            features.remove(name)
            failure, timeline = smaller
    text = f"{timeline}\n" if options.verbose else ""
    if failure:
        text += f"{arguments_of(kind, seed, features)}\n    {failure}\n"
    return bool(failure), text


def main():
    parser = ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--first", default="random", help="the first seed, or `random`")
    parser.add_argument("--seeds", type=int, default=1, help="the number of programs")
    parser.add_argument("--jobs", type=int, default=1, help="the number of processes")
    parser.add_argument("--kind", choices=KINDS, help="one kind instead of each in turn")
    parser.add_argument(
        "--only", nargs="*", choices=ALL_FEATURES, metavar="FEATURE", help="use these features"
    )
    parser.add_argument("--shrink", action="store_true", help="drop a failure's needless features")
    parser.add_argument("--verbose", action="store_true", help="print each program's timeline")
    options = parser.parse_args()
    first = secrets.randbelow(10**9) if options.first == "random" else int(options.first)
    seeds, failed_count = range(first, first + options.seeds), 0
    with ProcessPoolExecutor(options.jobs) as pool:
        for has_failed, text in pool.map(partial(try_seed, options), seeds):
            failed_count += has_failed
            sys.stdout.write(text)
            sys.stdout.flush()
    sys.stdout.write(f"{failed_count} of {len(seeds)} programs from seed {first} failed.\n")
    return int(failed_count > 0)


if __name__ == "__main__":
    sys.exit(main())
