"""A consumer recognizes a record that it still holds, even if it has no room to decode it."""

from math import inf
from uuid import UUID

import pytest

from minikafka.protocol.messages.share_fetch import AcquiredRecords, PartitionData
from minikafka.records.builder import build_batch
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka_client import TopicPartition
from minikafka_client.share.batches import BatchReader
from minikafka_client.share.holdings import Holdings
from minikafka_client.share.locks import Locks
from minikafka_client.share.record import SharePartition

PARTITION = SharePartition(UUID(int=1), TopicPartition("t", 0))


async def acquire(value, limit_bytes):
    data = PartitionData(
        records=build_batch([(1, b"key", value, [("name", b"header")])]),
        acquired_records=[AcquiredRecords(first_offset=0, last_offset=0, delivery_count=1)],
    )
    reader = BatchReader(CONSUMER_LIMITS, check_crcs=True, limit_bytes=limit_bytes)
    return (await reader.read(PARTITION, data)).records


@pytest.mark.parametrize("first_limit", [0, inf])
@pytest.mark.parametrize("second_limit", [0, inf])
@pytest.mark.parametrize("second_value", [b"job", b"replacement"])
async def test_only_another_record_at_a_held_offset_is_returned(
    first_limit, second_limit, second_value
):
    holdings, locks = Holdings("member", 60), Locks(lambda: None, lambda *_: None)
    holdings.add(locks, PARTITION, await acquire(b"job", first_limit), 1, 0, inf)
    assert holdings.hand_out(0) is not None
    holdings.add(locks, PARTITION, await acquire(second_value, second_limit), 2, 1, inf)
    assert holdings.has_waiting == (second_value != b"job")
