"""A planted bug, and the search for a seed that finds it."""

from collections.abc import Callable
from typing import NamedTuple

import pytest

from minikafka.sim.cluster.cluster import ClusterOutcome

Plant = Callable[[pytest.MonkeyPatch], None]

SEEDS = 300


class Mutant(NamedTuple):
    """`run` simulates a seed. Only a violation that contains one of `symptoms` finds the bug, so a
    patch that no longer fits the code and merely crashes it does not pass."""

    plant: Plant
    run: Callable[..., ClusterOutcome]
    symptoms: tuple[str, ...] = ("",)

    def find(self, first: int = 0) -> tuple[int, str] | None:
        """(how many seeds it took, the violation); None if `SEEDS` were not enough."""
        with pytest.MonkeyPatch.context() as patch:
            self.plant(patch)
            for seed in range(first, first + SEEDS):
                violations = self.run(seed, until_violated=True).violations
                for mistake in ("TypeError", "AttributeError"):
                    assert mistake not in str(violations), (
                        f"the mutant's patch no longer fits the code: {violations}"
                    )
                for violation in violations:
                    if any(symptom in violation for symptom in self.symptoms):
                        return seed - first + 1, violation
        return None
