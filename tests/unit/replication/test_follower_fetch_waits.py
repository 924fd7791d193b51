"""Tests that the leader shortens the fetch waits of followers that have not fetched yet."""

import asyncio
import uuid
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from harness.waiting import TIMEOUT_S
from unit.log.making import open_log

from minikafka.protocol.errors import KafkaError
from minikafka.server.metadata.topic_image import PartitionImage
from minikafka.server.replication.leader import follower_fetch_waits
from minikafka.server.replication.leader.follower_fetch_waits import (
    EXPECTED_WAIT_MS,
    FollowerFetchWaits,
)
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.purgatory import Purgatory


class WaitingFetch:
    """A stand-in fetch that records when it expires."""

    def __init__(self) -> None:
        self.expired = asyncio.Event()

    def try_complete(self) -> None:
        """Keep waiting."""

    def expire(self) -> None:
        self.expired.set()

    def fail(self, error: KafkaError) -> None:
        raise error


@pytest.fixture
async def partition(tmp_path: Path) -> AsyncIterator[Partition]:
    """A partition led by broker 1 with followers 2 and 3, at the start of a new leader epoch."""
    log = open_log(tmp_path / "log")
    made = Partition(1, "orders", uuid.UUID(int=5 << 90), 0, log)
    made.flush_soon = lambda _: None
    made.apply(PartitionImage(replicas=[1, 2, 3], isr=[1, 2, 3], leader=1, leader_epoch=4))
    yield made
    log.close(clean=False)


async def test_fetch_of_an_expected_follower_waits_only_briefly(partition: Partition) -> None:
    purgatory = Purgatory(asyncio.get_running_loop())
    waits, fetch, other = FollowerFetchWaits(purgatory), WaitingFetch(), WaitingFetch()
    assert waits.max_wait_ms(2, 500) == 500
    for replica_id, operation in ((2, fetch), (4, other)):
        waits.add(replica_id, operation, 500)
        purgatory.park(operation, 60_000)
    waits.role_changed(partition)
    async with asyncio.timeout(TIMEOUT_S):
        await fetch.expired.wait()
    assert not other.expired.is_set(), "it does not follow this partition"
    assert waits.max_wait_ms(2, 500) == EXPECTED_WAIT_MS
    assert waits.max_wait_ms(2, 5) == 5
    assert waits.max_wait_ms(4, 500) == 500
    waits.fetched(partition, 2)
    assert (waits.max_wait_ms(2, 500), waits.max_wait_ms(3, 500)) == (500, EXPECTED_WAIT_MS)
    partition.apply(PartitionImage(replicas=[1, 2, 3], isr=[2, 3], leader=2, leader_epoch=5))
    waits.role_changed(partition)
    assert waits.max_wait_ms(3, 500) == 500
    purgatory.release(other)


async def test_expectation_of_a_follower_expires(
    partition: Partition, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follower_fetch_waits, "EXPECTED_FOR_MS", 0)
    waits = FollowerFetchWaits(Purgatory(asyncio.get_running_loop()))
    waits.role_changed(partition)
    assert waits.max_wait_ms(2, 500) == 500
