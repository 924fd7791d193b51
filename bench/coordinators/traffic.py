"""Request helpers that the group and transaction coordinator scenarios share."""

import time
from collections.abc import Callable
from typing import Any

from harness.protocol.peer import Peer

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest

GROUP, TRANSACTION = 0, 1
_TIMEOUT_S = 120
_RETRIABLE = (
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.CONCURRENT_TRANSACTIONS,
)


def retry_until_ready(ask: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    """Repeat a request until the coordinator accepts it, and return the response.

    An error that is not retriable fails the run.
    """
    deadline = time.monotonic() + _TIMEOUT_S
    while (response := ask(*arguments, **options)).error_code:
        assert response.error_code in _RETRIABLE, response
        assert time.monotonic() < deadline, response
        time.sleep(0.002)
    return response


def find_coordinator(peer: Peer, key_type: int) -> None:
    """Send FindCoordinator requests until the broker has created the coordinator's internal
    topic.
    """
    retry_until_ready(peer.call, FindCoordinatorRequest(key="bench", key_type=key_type), 3)
