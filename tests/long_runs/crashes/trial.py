"""Runs one scenario once for each point at which it can crash."""

from collections.abc import Sequence
from contextlib import nullcontext
from typing import Final

from long_runs.crashes.scenarios import Step
from long_runs.crashes.world import Broken, crash_and_recover
from minikafka.protocol.errors import KafkaError
from minikafka.sim.cluster.branch_probes import frequent_snapshots
from minikafka.sim.disk import CrashTiming

MOMENTS: Final[tuple[CrashTiming, ...]] = ("before", "within", "after")


async def every_crash(
    seed: int, steps: Sequence[Step], *, every_append: bool, stride: int = 1
) -> tuple[int, int]:
    """Crash at every `stride`-th file operation, once by a kill and once by a power loss.

    Return the number of cases and the number of durability checks.
    """
    cases = checks = 0
    operation = 1
    has_snapshots = any(name == "snapshot" for name, _, _ in steps)
    while True:
        for power in (False, True):
            moment = MOMENTS[(operation + power) % 3]
            case = f"seed {seed}, operation {operation}, power {power}, {moment}, {steps}"
            try:
                with frequent_snapshots() if has_snapshots else nullcontext():
                    held = await crash_and_recover(
                        seed,
                        steps,
                        operation,
                        power=power,
                        moment=moment,
                        every_append=every_append,
                    )
            except (AssertionError, KafkaError, OSError) as broken:
                raise Broken(f"{broken} ({case})") from broken
            if held is None:
                return cases, checks
            cases, checks = cases + 1, checks + held
        operation += stride
