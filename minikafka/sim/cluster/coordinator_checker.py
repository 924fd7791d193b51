"""Checks that when a coordinator cannot write a request's records, no other request is affected."""

from contextlib import AbstractContextManager
from typing import Any

from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.findings import Findings


def watch_refused_writes(findings: Findings) -> AbstractContextManager[object]:
    """While the `with` block runs, check that no coordinator drops unrelated requests when one of
    its writes is rejected.
    """

    def watched(apply: Any, self: Any, decision: Decision, now: CurrentTime) -> bool:
        waiting = {id(waiter) for waiter in self._shard.waiters()}
        is_written: bool = apply(self, decision, now)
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

    return wrap(CoordinatorContext, "_apply", watched)
