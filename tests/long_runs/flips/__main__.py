"""Flips single bits in generated log directories, and reports how the log handles each one."""

import argparse
import asyncio
import sys
import time

from long_runs.flips.run import run, table


async def main() -> int:
    """Print the outcomes per kind of file. Return 1 if damaged data was served as valid."""
    parser = argparse.ArgumentParser(prog="python -m long_runs.flips", description=__doc__)
    parser.add_argument("--flips", type=int, default=10_000)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    began = time.monotonic()
    counts, bad = await run(arguments.seed, arguments.flips)
    sys.stdout.write(table(counts))
    for text in bad[:20]:
        sys.stdout.write(f"{text}\n")
    sys.stdout.write(f"{arguments.flips} flips, {len(bad)} of them undetected. Took ")
    sys.stdout.write(f"{time.monotonic() - began:.0f} s\n")
    return 1 if bad else 0


sys.exit(asyncio.run(main()))
