"""Runs many bit flips and counts their outcomes."""

import logging
from collections import Counter
from random import Random

from long_runs.flips.directories import Template, kind, template
from long_runs.flips.trial import (
    BAD,
    CRC,
    HARMLESS,
    REFUSED,
    REPORTED,
    WarningCollector,
    flip,
    outcome,
)

_FLIPS_PER_DIRECTORY = 500

Counts = Counter[tuple[str, str]]


async def run(seed: int, flips: int, *, bad_max: int | None = None) -> tuple[Counts, list[str]]:
    """Flip bits, and return the counts per kind of file and outcome, and the undetected flips.

    The run ends early after `bad_max` undetected flips.
    """
    logger = logging.getLogger("minikafka.log")
    collector = WarningCollector()
    logger.addHandler(collector)
    propagated, logger.propagate = logger.propagate, False
    counts: Counts = Counter()
    bad: list[str] = []
    random = Random(f"flips/{seed}")
    try:
        made: Template | None = None
        for number in range(flips):
            if bad_max is not None and len(bad) >= bad_max:
                break
            if made is None or number % _FLIPS_PER_DIRECTORY == 0:
                which = seed * 10_000 + number // _FLIPS_PER_DIRECTORY
                made = await template(which, clean=which % 2 == 0)
            path, position, mask = flip(made, random)
            result = outcome(made, path, position, mask, collector)
            counts[kind(path), result] += 1
            if result == BAD:
                bad.append(f"directory {which}: {path} byte {position} bit {mask:#04x}")
    finally:
        logger.removeHandler(collector)
        logger.propagate = propagated
    return counts, bad


def table(counts: Counts) -> str:
    """Format the counts as a table with one row per kind of file."""
    outcomes = (HARMLESS, REPORTED, REFUSED, CRC, BAD)
    lines = [f"{'':34}" + "".join(f"{name:>28}" for name in outcomes)]
    lines += [
        f"{name:34}" + "".join(f"{counts[name, one]:28}" for one in outcomes)
        for name in sorted({name for name, _ in counts})
    ]
    return "\n".join(lines) + "\n"
