"""The fault schedule of a simulation run: the kind, time, target and duration of each fault.

The schedule is generated before the simulation starts, so that a failing seed can be run again
without some of its faults (`--keep`, `--shrink`). Each fault has a separate random number
generator, so leaving one out does not change the others.
"""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from minikafka.sim.cluster.parameters import STALLED_DISK, ClusterParameters, Random, between

TARGETS: Final = ("any", "any", "controller", "leader", "follower", "coordinator")
_STALL_SHARE: Final = 0.25
"""The share of the runs in which a disk stalls, unless that is the only kind of fault."""


class Fault(NamedTuple):
    """A scheduled fault.

    `target` names a role, such as "leader". The fault hits the node that has this role at time
    `at_s`. `draw` is a random number, at least 0 and below 1, that determines the details of the
    fault.
    """

    number: int
    kind: str
    at_s: float
    for_s: float
    target: str
    draw: float

    def __str__(self) -> str:
        return f"{self.number}: {self.kind} of {self.target} at {self.at_s:.2f} s"


def draw_schedule(
    random: Random, parameters: ClusterParameters, keep: Sequence[int] | None = None
) -> list[Fault]:
    """Generate the random faults of one simulation run, and return them ordered by start time.
    Faults may overlap.

    `keep` lists the numbers of the faults to return, or is None for all.
    """
    faults: list[Fault] = []

    def add(kind: str) -> None:
        at_s, for_s = (
            random() * parameters.faults_for_s,
            between(random, 0.05, parameters.longest_fault_s),
        )
        target = TARGETS[int(random() * len(TARGETS))]
        faults.append(Fault(len(faults), kind, at_s, for_s, target, random()))

    for _ in range(parameters.fault_count):
        add(parameters.faults[int(random() * len(parameters.faults))])
    for _ in range(parameters.refusals):
        add("refused writes")
    if parameters.may_stall and (not faults or random() < _STALL_SHARE):
        add(STALLED_DISK)
    kept = [fault for fault in faults if keep is None or fault.number in keep]
    return sorted(kept, key=lambda fault: fault.at_s)


def shrink[Item](items: Sequence[Item], fails: Callable[[list[Item]], bool]) -> list[Item]:
    """Reduce the faults or parts of a failed run to a subset that still causes a failure.

    `fails` repeats the run with the given items and returns whether it failed. The search tries to
    remove large groups first, and then smaller groups.
    """
    kept = list(items)
    size = len(kept)
    while size >= 1:
        start = 0
        while start < len(kept):
            rest = kept[:start] + kept[start + size :]
            if fails(rest):
                kept = rest
            else:
                start += size
        size //= 2
    return kept
