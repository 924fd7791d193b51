"""Share group members that use the SDK's `ShareConsumer` and `ShareService`."""

import asyncio
from contextlib import suppress
from typing import Any, Final

from minikafka.sim.cluster.parameters import Random, between
from minikafka.sim.queues.context import POISON, QueueContext
from minikafka.sim.queues.parameters import GROUP, JOBS, LOCK_S
from minikafka_client import Retry, ShareConsumer, ShareRecord, ShareService
from minikafka_client.errors import ClientError

_POLL_INTERVAL_S: Final = 0.2


class _PoisonJobError(Exception):
    """Raised by a simulated record handler for a record whose processing must fail on every
    attempt.
    """


async def run_consumer(context: QueueContext, name: str, random: Random) -> None:
    """Run a `ShareConsumer` that commits after each batch.

    The consumer exits after a client error, when the simulation ends, or when the group's offsets
    are about to be altered.
    """
    if not _may_work(context):
        return
    consumer: ShareConsumer = ShareConsumer(
        context.cluster.bootstrap,
        JOBS,
        acquire_mode="record_limit" if random() < 0.5 else "batch_optimized",
        max_records=int(between(random, 2, 8 * context.workload.batch_size)),
        **_options(name),
    )
    with suppress(ClientError):  # The worker exits after an error and is then restarted.
        async with consumer:
            while _may_work(context):
                if records := await consumer.next_batch(1000 * _POLL_INTERVAL_S):
                    await _process_batch(context, consumer, records, random)


async def _process_batch(
    context: QueueContext, consumer: ShareConsumer, records: list[ShareRecord], random: Random
) -> None:
    accepted = []
    for record in records:
        context.queue.processed(record.partition, record.offset, record.value)
    await asyncio.sleep(_work_s(context, random))
    for record in records:
        if (record.value or b"").startswith(POISON):
            consumer.release(record)
        else:
            consumer.accept(record)
            accepted.append((record.partition, record.offset))
    with suppress(ClientError):  # If the commit fails, the records may be delivered again.
        await consumer.commit()
        context.queue.committed(accepted)


async def run_service(context: QueueContext, name: str, random: Random) -> None:
    """Run a `ShareService` that processes the records of the share group's topic.

    The service exits after a client error, when the simulation ends, or when the group's offsets
    are about to be altered.
    """

    async def handle(record: ShareRecord) -> None:
        context.queue.processed(record.partition, record.offset, record.value)
        await asyncio.sleep(_work_s(context, random))
        if (record.value or b"").startswith(POISON):
            raise _PoisonJobError

    async def stop_in_time() -> None:
        while True:
            await asyncio.sleep(_POLL_INTERVAL_S)
            if not _may_work(context):
                service.stop()

    if not _may_work(context):
        return
    service: ShareService = ShareService(
        handle,
        context.cluster.bootstrap,
        JOBS,
        concurrency=int(between(random, 1, 4) * context.workload.batch_size),
        retry=Retry(attempts=None, backoff_ms=20),
        dead_letter_topic=None,
        drain_timeout_ms=500,
        stop_signals=(),
        **_options(name),
    )
    stopping = context.cluster.loop.create_task(stop_in_time())
    with suppress(ClientError):
        await service.run()
    stopping.cancel()


def _may_work(context: QueueContext) -> bool:
    return not (context.is_over or context.alterations)


def _work_s(context: QueueContext, random: Random) -> float:
    """Return a random time for processing a record, in seconds.

    While faults are being injected, the time occasionally exceeds the duration of the share group's
    record lock.
    """
    return 1.5 * LOCK_S if context.chance(random, 0.05) else between(random, 0.002, 0.1)


def _options(name: str) -> dict[str, Any]:
    return {
        "group": GROUP,
        "client_id": name,
        "request_timeout_ms": 700,
        "connect_timeout_ms": 2_000,
        "api_timeout_ms": 2_000,
        "close_timeout_ms": 1_000,
    }
