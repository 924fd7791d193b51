"""The SDK's workers renew the locks of their records.

A renewal must arrive within the lock's two seconds, which only virtual time guarantees.
"""

import asyncio

import pytest
from harness.protocol.share_worker import SETTINGS
from harness.sdk.consumer_scenario import scenario
from harness.waiting import eventually

from minikafka_client import BrokerError, ErrorCode, ResourceType, ShareConsumer, ShareService

TIMEOUT_MS = 30_000
OPTIONS = {"start": "earliest", "value_deserializer": int, "fetch_max_wait_ms": 50}


async def fill(world):
    await world.create(records=2)
    configs = {"share.record.lock.duration.ms": 2000, "share.assignment.interval.ms": 0}
    await world.admin.alter_configs(ResourceType.GROUP, world.name, configs)


def worker(world, **options):
    return ShareConsumer(world.bootstrap, world.name, group=world.name, **OPTIONS | options)


@scenario(settings=SETTINGS)
async def test_lock_expires_unless_it_is_renewed(world):
    await fill(world)
    async with (
        worker(world, max_records=1) as patient,
        worker(world, max_records=1, max_hold_ms=0) as hasty,
        worker(world) as other,
    ):
        (kept,) = await patient.next_batch(TIMEOUT_MS)
        (lost,) = await hasty.next_batch(TIMEOUT_MS)
        (taken,) = await other.next_batch(TIMEOUT_MS)
        assert (taken.value, taken.delivery_count) == (lost.value, 2)
        hasty.accept(lost)
        with pytest.raises(BrokerError) as refusal:
            await hasty.commit()
        assert refusal.value.code is ErrorCode.INVALID_RECORD_STATE
        patient.accept(kept)
        await patient.commit()


@scenario(settings=SETTINGS)
async def test_long_job_keeps_its_lock_and_no_extra_record_is_acquired(world):
    async def handle(job):
        calls.append((job.value, job.delivery_count))
        await finish.wait()

    async def lags():
        offsets = await world.admin.list_share_group_offsets(world.name)
        return [each.lag for each in offsets.values()]

    await fill(world)
    finish, calls = asyncio.Event(), []
    options = OPTIONS | {"group": world.name, "concurrency": 1, "dead_letter_topic": None}
    async with ShareService(handle, world.bootstrap, world.name, **options) as service:
        await eventually(lambda: calls)
        async with worker(world, max_hold_ms=0) as hasty, worker(world) as witness:
            # A lock that was acquired after the service's lock expires during this block.
            assert [each.offset for each in await hasty.next_batch(TIMEOUT_MS)] == [1]
            (second,) = await witness.next_batch(TIMEOUT_MS)
            assert (second.value, second.delivery_count) == (1, 2)
            witness.accept(second)
        assert service.health().in_progress == 1
        finish.set()
        await eventually(lags, lambda found: found == [0])
    assert calls == [(0, 1)]
