"""Reports acquired records that a share consumer gives back before the application has seen them.

The broker counts these deliveries too, and archives a record after its last one. The consumer may
lack the permission to read the group's limit, so it assumes the lowest one that brokers allow.
"""

import logging
from collections.abc import Iterable
from typing import Final

from minikafka_client.share.record import ShareRecord

logger = logging.getLogger(__name__)

LOWEST_DELIVERY_LIMIT: Final = 2


def warn_of_last_deliveries(records: Iterable[ShareRecord]) -> None:
    """Log the offsets of those unread records whose delivery may have been their last."""
    if at_risk := describe_last_deliveries(records, LOWEST_DELIVERY_LIMIT):
        logger.warning(
            "unread records are released, and the broker archives those that have reached the "
            "group's share.delivery.count.limit: %s. To avoid this, read all acquired records "
            "after stop(drain=True), or lower max_records",
            at_risk,
        )


def describe_last_deliveries(records: Iterable[ShareRecord], limit: int) -> str:
    """Format the offsets of the records that have reached `limit`, or return an empty string."""
    at_risk = (each for each in records if each.delivery_count >= limit)
    ranges: list[tuple[tuple[str, int, int], int, int]] = []
    for record in sorted(at_risk, key=lambda each: each[:3]):
        kind, first = (record.topic, record.partition, record.delivery_count), record.offset
        if ranges and ranges[-1][0] == kind and ranges[-1][2] == record.offset - 1:
            first = ranges.pop()[1]
        ranges.append((kind, first, record.offset))
    return ", ".join(
        f"{topic}-{partition} at {_offsets(first, last)} (delivery {count})"
        for (topic, partition, count), first, last in ranges
    )


def _offsets(first: int, last: int) -> str:
    return f"offset {first}" if first == last else f"offsets {first} to {last}"
