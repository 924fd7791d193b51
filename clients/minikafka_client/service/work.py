"""What is known about the handling of one record, from its first attempt to its last."""

from __future__ import annotations

from contextvars import Context
from dataclasses import dataclass
from math import inf

from minikafka.channel.backoff import Backoff
from minikafka_client.errors import ClientError
from minikafka_client.fetched import ConsumerRecord


@dataclass(slots=True, eq=False, kw_only=True)
class Work:
    """`record` has the original bytes."""

    record: ConsumerRecord
    attempts: int = 0
    started: float = inf
    """The loop time of the first attempt."""
    backoff: Backoff | None = None
    failure: ClientError | None = None
    """Why the record is given up; only its dead letter remains to be written."""
    trace: Context | None = None
    """The context within the tracer's span of the last attempt."""
    obstacle: str | None = None
    """Why it is not finished yet, unless its first attempt is still running."""
    is_abandoned: bool = False
    """The service has cancelled it. Any other cancellation is the application's own affair."""
