"""A planted bug, and the search for a seed that finds it."""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import pytest

from minikafka.runtime.tasks import Scope
from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.loop import SimLoop

Plant = Callable[[pytest.MonkeyPatch], None]

SEEDS = 300
CRASHES = (TypeError, AttributeError, NameError)
"""What a planted bug raises after the code that it replaces has changed."""
OUTDATED = "the planted bug no longer fits the code"


def assert_no_crash(violations: list[str]) -> None:
    crashes = [each for each in violations if any(kind.__name__ in each for kind in CRASHES)]
    assert not crashes, f"{OUTDATED}: {crashes}"


@contextmanager
def rejecting_crashes() -> Iterator[None]:
    """Fail if the block crashes in a task, a callback or a request handler.

    A node survives such a crash, so the scenario fails later, as if it had found the planted bug.
    """
    errors: list[BaseException | None] = []

    def watch(owner: type, name: str, error_in: Callable[[Any], BaseException | None]) -> None:
        method = getattr(owner, name)

        def watched(self: object, argument: object) -> None:
            if isinstance(error := error_in(argument), CRASHES):
                errors.append(error)
            method(self, argument)

        patch.setattr(owner, name, watched)

    with pytest.MonkeyPatch.context() as patch:
        watch(Scope, "_ended", lambda task: None if task.cancelled() else task.exception())
        watch(SimLoop, "call_exception_handler", lambda context: context.get("exception"))
        watch(logging.Logger, "handle", lambda record: record.exc_info and record.exc_info[1])
        yield
    if errors:
        raise AssertionError(OUTDATED) from errors[0]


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
        with rejecting_crashes(), pytest.MonkeyPatch.context() as patch:
            self.plant(patch)
            for seed in range(first, first + SEEDS):
                violations = self.run(seed, until_violated=True).violations
                assert_no_crash(violations)
                for violation in violations:
                    if any(symptom in violation for symptom in self.symptoms):
                        return seed - first + 1, violation
        return None
