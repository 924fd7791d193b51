"""Classifies how much of the machine's CPU capacity the rounds of a load used."""

import statistics
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from bench.scenario import Figures

BUSY_SHARE = "machine_busy_share"
"""The key of the share of a round in which the machine's cores were not idle, for any reason."""
CALM, NOT_CALM, SATURATED = "calm", "not calm", "saturated"
_CALM_UP_TO = 0.5
_SATURATED_FROM = 0.75


class MachineUse(NamedTuple):
    """The median busy share of one implementation's rounds, and its class."""

    busy_share: float
    state: str

    def __str__(self) -> str:
        return f"{self.busy_share:.0%}" + ("" if self.state == CALM else f" {self.state}")


def machine_use(rounds: Mapping[str, Sequence[Figures]]) -> dict[str, MachineUse]:
    """Classify each implementation's rounds of a scenario, if they measured the machine."""
    shares = {
        name: statistics.median(figures[BUSY_SHARE] for figures in own)
        for name, own in rounds.items()
        if own and BUSY_SHARE in own[0]
    }
    return {name: MachineUse(share, _state(share)) for name, share in shares.items()}


def _state(busy_share: float) -> str:
    if busy_share <= _CALM_UP_TO:
        return CALM
    return SATURATED if busy_share >= _SATURATED_FROM else NOT_CALM


def legend(names: Sequence[str]) -> str:
    """Explain the report's column `machine busy`."""
    return (
        "The column `machine busy` is the share of all cores that was in use during the rounds of "
        f"{' and of '.join(names)}. Above {_CALM_UP_TO:.0%}, the machine is {NOT_CALM}, and from "
        f"{_SATURATED_FROM:.0%} it is {SATURATED}. Requests then wait and grow, which raises the "
        "latency and hides differences in CPU time."
    )
