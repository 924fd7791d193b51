"""Imports all trial modules, which registers their trials in `TRIALS`."""

from long_runs.sdk_trials import (
    of_admin,
    of_consumer,
    of_lifespans,
    of_producer,
    of_queues,
    of_transactions,
)
from long_runs.sdk_trials.world import TRIALS, covered

__all__ = [
    "TRIALS",
    "covered",
    "of_admin",
    "of_consumer",
    "of_lifespans",
    "of_producer",
    "of_queues",
    "of_transactions",
]
