"""Checks that a coordinator's failures do not harm its clients.

When it cannot write a request's records, no other request is affected. When it loads, moves or
fails, members of classic groups get only the error codes that Kafka sends them.
"""

from contextlib import AbstractContextManager
from typing import Any, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.dispatch.context import RequestContext
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.findings import Findings

EXPECTED_CODES: Final = "a classic member gets only the error codes that Kafka sends it"
OTHERS_UNAFFECTED: Final = "a rejected write affects no other request"
# The SDK retries after other codes too, so it would hide them, but they stop an aiokafka consumer.
# The codes for an invalid request or a full group are missing, because no workload causes them.
_MEMBER_CODES: Final = frozenset(
    (
        ErrorCode.NONE,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.REBALANCE_IN_PROGRESS,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.FENCED_INSTANCE_ID,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
    )
)
_RECORD_REFUSED: Final = ErrorCode.UNKNOWN_SERVER_ERROR
_CODES_BY_API: Final[dict[int, frozenset[ErrorCode]]] = {
    ApiKey.JOIN_GROUP: _MEMBER_CODES
    | {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.MEMBER_ID_REQUIRED, _RECORD_REFUSED},
    ApiKey.SYNC_GROUP: _MEMBER_CODES | {ErrorCode.ILLEGAL_GENERATION, _RECORD_REFUSED},
    ApiKey.HEARTBEAT: _MEMBER_CODES | {ErrorCode.ILLEGAL_GENERATION},
}


def watch_refused_writes(findings: Findings) -> AbstractContextManager[object]:
    """While the `with` block runs, check that no coordinator drops unrelated requests when one of
    its writes is rejected.
    """

    def watched(apply: Any, self: Any, decision: Decision, now: CurrentTime) -> bool:
        waiting = {id(waiter) for waiter in self._shard.waiters()}
        is_written: bool = apply(self, decision, now)
        # An unexpected exception closes the coordinator, which fails all its requests.
        if not is_written and self.unavailable is not ErrorCode.NOT_COORDINATOR:
            findings.reach("write to a coordinator refused")
            answered = {id(waiter) for waiter, _ in decision.answers}
            lost = waiting - answered - {id(waiter) for waiter in self._shard.waiters()}
            message = (
                f"{self.name} dropped {len(lost)} unrelated requests, and now answers requests "
                f"with error {self.unavailable}"
            )
            findings.require(
                not lost and self.unavailable is None,
                OTHERS_UNAFFECTED,
                message,
            )
        return is_written

    return wrap(CoordinatorContext, "_apply", watched)


def watch_member_errors(findings: Findings) -> AbstractContextManager[object]:
    """While the `with` block runs, check the error code of each response to a classic member."""

    def watched(send: Any, context: RequestContext, response: Any) -> None:
        expected = _CODES_BY_API.get(context.api_key)
        if expected is not None and response.error_code not in expected:
            api, code = ApiKey(context.api_key), ErrorCode(response.error_code)
            findings.violate(EXPECTED_CODES, f"{context.client_id} got {code.name} for {api.name}")
        send(context, response)

    return wrap(RequestContext, "send_response", watched)
