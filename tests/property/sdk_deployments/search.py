"""Runs random deployments, and prints the arguments that repeat each failure.

    PYTHONHASHSEED=0 PYTHONPATH=tests python -m property.sdk_deployments.search --seeds 300 --jobs 2

A deployment may skip or repeat records only within
docs/reference/api/consumer.md#limits-of-deployments. `--shrink --verbose` simplifies a failing one
and prints its timeline.

`make sdk-deployments` takes 4 minutes for 300 deployments. `SEEDS`, `SEED` and `JOBS` set the
number of deployments, the first seed and the cores.
"""

import logging
import secrets
import sys
import traceback
from argparse import ArgumentParser
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from property.sdk_deployments.deployment import run_plan
from property.sdk_deployments.plans import draw_plan


def attempt(plan):
    """Run one plan. Return its failure in one line, or "", and its timeline."""
    try:
        return "", run_plan(plan)
    except Exception as error:  # noqa: BLE001  # The search continues after a failure.
        return repr(error), "".join(traceback.format_exception(error))


def try_seed(options, seed):
    """Return whether a seed's plan has failed, and the text to print."""
    logging.getLogger().handlers = [logging.NullHandler()]
    logging.disable(logging.WARNING)
    plan = draw_plan(seed) if options.only is None else draw_plan(seed).only(options.only)
    failure, timeline = attempt(plan)
    for number in reversed(plan.steps) if failure and options.shrink else ():
        fewer = plan.only(plan.steps.keys() - {number})
        if (smaller := attempt(fewer))[0]:
            plan, (failure, timeline) = fewer, smaller
    text = f"{timeline}\n" if options.verbose else ""
    if failure:
        text += f"{plan.arguments}\n    {failure}\n"
    return bool(failure), text


def main():
    parser = ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--first", default="random", help="the first seed, or `random`")
    parser.add_argument("--seeds", type=int, default=1, help="the number of plans")
    parser.add_argument("--jobs", type=int, default=1, help="the number of processes")
    parser.add_argument("--only", nargs="*", type=int, metavar="STEP", help="take only these steps")
    parser.add_argument("--shrink", action="store_true", help="drop a failure's needless steps")
    parser.add_argument("--verbose", action="store_true", help="print each plan's timeline")
    options = parser.parse_args()
    first = secrets.randbelow(10**9) if options.first == "random" else int(options.first)
    seeds, failed_count = range(first, first + options.seeds), 0
    with ProcessPoolExecutor(options.jobs) as pool:
        for has_failed, text in pool.map(partial(try_seed, options), seeds):
            failed_count += has_failed
            sys.stdout.write(text)
            sys.stdout.flush()
    sys.stdout.write(f"{failed_count} of {len(seeds)} plans from seed {first} failed.\n")
    return int(failed_count > 0)


if __name__ == "__main__":
    sys.exit(main())
