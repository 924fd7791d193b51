"""Makes the broker fail during every public async call of the SDK, and reports late returns.

    PYTHONPATH=tests python -m long_runs.sdk_trials --trials 100 --seed 1

Each call is tried that many times for each kind of failure. In half of the trials the broker fails
before the call, and in the other half at a random moment during the calls. The exit status is 1 if
a call returned more than 0.2 s after its timeout or raised an unexpected exception.

The broker is killed, paused or unreachable, and a quarter of the calls are cancelled. `make trials`
tries each call 201 times, which takes 15 minutes.
"""

import argparse
import asyncio
import logging
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from random import Random

from harness.brokers.broker import RunningBroker

from long_runs.sdk_trials.outage import Failure
from long_runs.sdk_trials.rounds import Moment, Outcome, run_round
from long_runs.sdk_trials.table import TRIALS
from long_runs.sdk_trials.world import World

ALLOWED_S = 0.2
_ROUNDS_OF_A_BROKER = 40


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


async def run(trials: int, seed: int) -> list[Outcome]:
    random = Random(seed)
    plan = [
        (failure, moment)
        for number in range(trials)
        for failure in Failure
        for moment in (Moment.BEFORE if number % 2 else Moment.WITHIN,)
    ]
    outcomes: list[Outcome] = []
    for first in range(0, len(plan), _ROUNDS_OF_A_BROKER):
        with (
            tempfile.TemporaryDirectory() as directory,
            RunningBroker(Path(directory)) as broker,
        ):
            world = World(broker, random)
            await world.furnish()
            for failure, moment in plan[first : first + _ROUNDS_OF_A_BROKER]:
                outcomes += await run_round(world, TRIALS.values(), failure, moment)
        latest = max(outcomes, key=lambda each: each.late_s)
        say(
            f"{len(outcomes):>6} trials, worst overrun {latest.late_s * 1000:+.0f} ms: "
            f"{latest.trial}"
        )
    return outcomes


def report(outcomes: Sequence[Outcome]) -> bool:
    """Print a row for each awaitable, and return whether all calls were on time and
    without faults.
    """
    say("| awaitable | trials | interrupted | overrun, ms | stall, ms | failed | SDK's fault |")
    say("|---|---|---|---|---|---|---|")
    for name in TRIALS:
        mine = [each for each in outcomes if each.trial == name]
        latest = max(mine, key=lambda each: each.late_s)
        bad = [each for each in mine if each.late_s > ALLOWED_S or each.fault]
        cells = (
            name,
            len(mine),
            sum(each.interrupted for each in mine),
            f"{latest.late_s * 1000:+.0f}",
            f"{latest.stalled_s * 1000:.0f}",
            len(bad),
            sum(_is_fault_of_the_sdk(each) for each in bad),
        )
        say(f"| {' | '.join(map(str, cells))} |")
    bad = [each for each in outcomes if each.late_s > ALLOWED_S or each.fault]
    guilty = [each for each in bad if _is_fault_of_the_sdk(each)]
    for each in guilty:
        say(f"FAILED BECAUSE OF THE SDK: {each}")
    say(f"{len(bad)} of {len(outcomes)} calls failed, {len(guilty)} of them because of the SDK.")
    say("overrun: the longest time by which a call exceeded its timeout.")
    say("stall: how long the event loop was stalled during that call, as on a busy machine.")
    say("SDK's fault: calls that raised unexpectedly, or were late even without the stall.")
    return not bad


def _is_fault_of_the_sdk(outcome: Outcome) -> bool:
    return bool(outcome.fault) or outcome.late_s > ALLOWED_S + outcome.stalled_s


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m long_runs.sdk_trials", description=__doc__)
    parser.add_argument("--trials", type=int, default=100)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    arguments = parser.parse_args()
    logging.getLogger("minikafka_client").setLevel(logging.ERROR)  # Outages are expected.
    say(f"seed {arguments.seed}, {len(TRIALS)} awaitables")
    return 0 if report(asyncio.run(run(arguments.trials, arguments.seed))) else 1


if __name__ == "__main__":
    sys.exit(main())
