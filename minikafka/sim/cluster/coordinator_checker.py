"""Checks that when a coordinator cannot write a request's records, no other request is affected."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import wraps
from typing import Any

from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.sim.cluster.findings import Findings


@contextmanager
def watch_refused_writes(findings: Findings) -> Iterator[None]:
    """While the `with` block runs, check that no coordinator drops unrelated requests when one of
    its writes is rejected.
    """
    apply = CoordinatorContext._apply

    @wraps(apply)
    def watched(self: CoordinatorContext[Any], decision: Decision, now: CurrentTime) -> bool:
        waiting = {id(waiter) for waiter in self._shard.waiters()}
        is_written = apply(self, decision, now)
        if not is_written:
            findings.reach("write to a coordinator refused")
            answered = {id(waiter) for waiter, _ in decision.answers}
            lost = waiting - answered - {id(waiter) for waiter in self._shard.waiters()}
            message = (
                f"{self.name} dropped {len(lost)} unrelated requests, and now answers requests "
                f"with error {self.unavailable}"
            )
            findings.require(
                not lost and self.unavailable is None,
                "a rejected write affects no other request",
                message,
            )
        return is_written

    CoordinatorContext._apply = watched  # type: ignore[method-assign]  # the method under test
    try:
        yield
    finally:
        CoordinatorContext._apply = apply  # type: ignore[method-assign]
