"""Limits how long a test waits for a record, and explains why none has arrived."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import Any

from minikafka.testing.errors import WaitTimeout
from minikafka.testing.timing import Duration, timeout_s

__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


async def read_in_time(consumer: Any, limit: Duration | None, read: Awaitable[Any]) -> Any:
    """Await a read from an asyncio consumer, or raise WaitTimeout after `limit`."""
    limit_s = timeout_s(limit)
    try:
        async with asyncio.timeout(limit_s) as deadline:
            return await read
    except TimeoutError:
        if not deadline.expired():
            raise
    raise WaitTimeout(
        f"timed out after {limit_s:g} s: {_describe_idle_consumer(consumer)} "
        "(to wait longer, set the consumer's `read_timeout` or --minikafka-timeout)"
    )


def _describe_idle_consumer(consumer: Any) -> str:
    """Describe the state of a consumer that received no record, for the message of WaitTimeout."""
    settings = consumer._settings
    if hasattr(consumer, "release"):
        return _describe_idle_share_consumer(consumer)
    sought = [*settings.topics, *([settings.pattern.pattern] if settings.pattern else [])]
    states = [
        f"{topic_partition.topic}-{topic_partition.partition} "
        + {None: "was not fetched", 0: "has no new records"}.get(lag, f"has lag {lag} (paused?)")
        for topic_partition in sorted(consumer.assignment)
        for lag in [consumer.lag(topic_partition)]
    ]
    return (
        f"{consumer._config.client_id} received no record"
        + (f" from {', '.join(sought)}" if sought else "")
        + (f" in the group {settings.group_id}" if settings.group_id else "")
        + f"; {', '.join(states) or 'it has no assigned partitions'}"
    )


def _describe_idle_share_consumer(consumer: Any) -> str:
    settings = consumer._settings
    assigned = ", ".join(f"{topic}-{index}" for topic, index in consumer.assignment)
    reads = f"it is assigned {assigned}" if assigned else "it has no assigned partitions"
    if held := consumer.metrics().get("records-held"):
        reads += f", and has not acknowledged {held:g} records"
    return (
        f"{consumer._config.client_id} received no record from {', '.join(settings.topics)} in the "
        f"share group {settings.group}; {consumer.problem or reads}"
    )
