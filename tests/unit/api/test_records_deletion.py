"""Tests that DeleteRecords advances the log start offset, but not past the high watermark."""

from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)


async def delete(
    cluster: Any, *wanted: tuple[int, int], topic: str = "a", version: int = 2
) -> list[tuple[int, int, int]]:
    """Delete records and return the index, error code and low watermark of each partition."""
    request = DeleteRecordsRequest(
        topics=[
            DeleteRecordsTopic(
                name=topic,
                partitions=[
                    DeleteRecordsPartition(partition_index=index, offset=offset)
                    for index, offset in wanted
                ],
            )
        ],
        timeout_ms=1000,
    )
    (answer,) = (await cluster.ask(request, version)).topics
    return [(p.partition_index, p.error_code, p.low_watermark) for p in answer.partitions]


@pytest.fixture
async def filled(cluster: Any) -> Any:
    cluster.add_topic("a", partitions=2)
    cluster.append("a", *range(10))
    return cluster


@pytest.mark.parametrize("version", range(3))
async def test_low_watermark_is_the_new_log_start_offset(filled: Any, version: int) -> None:
    assert await delete(filled, (0, 4), version=version) == [(0, 0, 4)]
    assert filled.replicas.partition("a", 0).log.log_start_offset == 4


async def test_log_start_offset_never_decreases(filled: Any) -> None:
    await delete(filled, (0, 4))
    assert await delete(filled, (0, 1)) == [(0, 0, 4)]


async def test_minus_one_is_the_high_watermark(filled: Any) -> None:
    assert await delete(filled, (0, -1), (1, -1)) == [(0, 0, 10), (1, 0, 0)]


@pytest.mark.parametrize("offset", [11, -2])
async def test_offset_outside_the_log_is_rejected(filled: Any, offset: int) -> None:
    assert await delete(filled, (0, offset)) == [(0, ErrorCode.OFFSET_OUT_OF_RANGE, -1)]


async def test_offset_above_the_high_watermark_is_rejected(filled: Any) -> None:
    filled.replicas.partition("a", 0).high_watermark = 5
    assert await delete(filled, (0, 6)) == [(0, ErrorCode.OFFSET_OUT_OF_RANGE, -1)]
    assert await delete(filled, (0, -1)) == [(0, 0, 5)]


async def test_invalid_partition_fails_individually_and_the_last_offset_is_used(
    filled: Any,
) -> None:
    assert await delete(filled, (9, 0), (0, -2), (0, 3)) == [
        (9, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1),
        (0, 0, 3),
    ]


async def test_compacted_and_internal_topics_are_rejected(filled: Any) -> None:
    filled.add_topic("__consumer_offsets")
    filled.configure("a", "cleanup.policy", "compact")
    assert await delete(filled, (0, 1)) == [(0, ErrorCode.POLICY_VIOLATION, -1)]
    filled.configure("a", "cleanup.policy", "compact,delete")
    assert await delete(filled, (0, 1)) == [(0, 0, 1)]
    assert await delete(filled, (0, 0), topic="__consumer_offsets") == [
        (0, ErrorCode.INVALID_TOPIC_EXCEPTION, -1)
    ]
