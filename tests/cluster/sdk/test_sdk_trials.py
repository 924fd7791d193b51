"""Every awaitable of the SDK finishes in time when its broker is killed, stopped or unreachable.

This is a short version of `python -m long_runs.sdk_trials`. Time during which the machine itself
stalls is not counted against the SDK.
"""

from random import Random

import pytest
from harness.brokers.broker import RunningBroker
from long_runs.sdk_trials.awaitables import public_awaitables
from long_runs.sdk_trials.outage import Failure
from long_runs.sdk_trials.rounds import Moment, run_round
from long_runs.sdk_trials.table import TRIALS, covered
from long_runs.sdk_trials.world import World

ALLOWED_S = 0.2


def test_every_public_awaitable_has_a_trial() -> None:
    assert covered() == public_awaitables()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("failure", "moment"),
    [
        (Failure.KILLED, Moment.WITHIN),
        (Failure.STOPPED, Moment.BEFORE),
        (Failure.STOPPED, Moment.WITHIN),
        (Failure.UNREACHABLE, Moment.BEFORE),
    ],
)
async def test_every_awaitable_finishes_in_time_when_the_broker_fails(
    own_broker: RunningBroker, failure: Failure, moment: Moment
) -> None:
    world = World(own_broker, Random(1))
    await world.furnish()
    outcomes = await run_round(world, TRIALS.values(), failure, moment)
    bad = [each for each in outcomes if each.fault or each.late_s > ALLOWED_S + each.stalled_s]
    assert bad == []
