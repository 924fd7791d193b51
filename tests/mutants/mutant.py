"""A planted bug, and the search for a seed that finds it."""

from collections.abc import Callable
from typing import NamedTuple

import pytest

from minikafka.sim.cluster.cluster import ClusterOutcome

Plant = Callable[[pytest.MonkeyPatch], None]

SEEDS = 300


class Mutant(NamedTuple):
    """A planted bug. `plant` applies the patch, and `run` simulates one seed.

    Only a violation that contains one of `symptoms` counts as finding the bug, so an outdated patch
    that merely crashes the code does not pass.
    """

    plant: Plant
    run: Callable[..., ClusterOutcome]
    symptoms: tuple[str, ...] = ("",)

    def find(self, first: int = 0) -> tuple[int, str] | None:
        """Return (number of seeds tried, violation), or None if `SEEDS` seeds find nothing."""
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
