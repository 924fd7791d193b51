"""Runs seeded log scenarios, each with a crash at every one of its file operations."""

import argparse
import asyncio
import sys
import time

from long_runs.crashes.scenarios import scenario
from long_runs.crashes.trial import every_crash


async def main() -> None:
    """Run the requested number of scenarios.

    The first violation ends the run and names its seed.
    """
    parser = argparse.ArgumentParser(prog="python -m long_runs.crashes", description=__doc__)
    parser.add_argument("--scenarios", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    began = time.monotonic()
    cases = checks = 0
    for seed in range(arguments.seed, arguments.seed + arguments.scenarios):
        steps = scenario(seed, snapshots=seed % 3 == 0)
        ran, promises = await every_crash(seed, steps, every_append=seed % 2 == 0)
        cases, checks = cases + ran, checks + promises
    sys.stdout.write(
        f"{arguments.scenarios} scenarios, {cases} crashes, {checks} durability checks"
        " passed. No record was lost and every log could be opened. Took "
        f"{time.monotonic() - began:.0f} s\n"
    )


asyncio.run(main())
