"""Probes of the brokers' defaults for topics. All of them can be altered while a broker runs."""

import asyncio

from minikafka.protocol.errors import ErrorCode
from minikafka.records.batch import CODEC_MASK, read_header
from setting_effects.logs import until_checkpointed
from setting_effects.probe import probe

PROMPT = {"log.initial.task.delay.ms": 100}
RETENTION = PROMPT | {"log.retention.check.interval.ms": 500}
CHECKPOINTS = PROMPT | {
    "log.flush.offset.checkpoint.interval.ms": 500,
    "minikafka.emulate.kafka": "true",  # Otherwise, minikafka flushes without the probed setting.
}
CLEANER_BACKOFF_S = 15
LEVELS = {"gzip": 1, "lz4": 17, "zstd": 12}


@probe(
    {
        "message.max.bytes": 5000,
        "log.message.timestamp.before.max.ms": 60_000,
        "log.message.timestamp.after.max.ms": 60_000,
    }
)
async def limits_of_batches(cluster):
    await cluster.create_topic()
    assert await cluster.produce(bytes(4900)) == ErrorCode.NONE
    assert await cluster.produce(bytes(5000)) == ErrorCode.MESSAGE_TOO_LARGE
    for sign in (1, -1):
        assert await cluster.produce(age_s=sign * 50) == ErrorCode.NONE
        assert await cluster.produce(age_s=sign * 70) == ErrorCode.INVALID_TIMESTAMP


@probe({"log.message.timestamp.type": "LogAppendTime", "compression.type": "gzip"})
async def batches_are_rewritten(cluster):
    await cluster.create_topic()
    await cluster.produce(age_s=1000)
    header = read_header(cluster.log())
    assert header.attributes & CODEC_MASK == 1
    assert cluster.now_ms() - header.max_timestamp < 100_000


@probe({f"compression.{codec}.level": level for codec, level in LEVELS.items()})
async def compression_levels(cluster):
    async def stored_bytes(**configs):
        cluster.name += "-"
        await cluster.create_topic(**configs)
        await cluster.produce(" ".join(f"{number**2:b}" for number in range(2000)).encode())
        return len(cluster.log())

    for codec, level in LEVELS.items():
        explicit = {"compression_type": codec, f"compression_{codec}_level": level}
        assert await stored_bytes(compression_type=codec) == await stored_bytes(**explicit), codec


@probe({"log.index.interval.bytes": 50, "log.index.size.max.bytes": 48})
async def a_full_index_rolls_the_log(cluster):
    await cluster.create_topic()
    for _ in range(9):
        await cluster.produce()
    assert len(cluster.files(".log")) > 1


@probe({"log.roll.ms": 1_000_000, "log.roll.jitter.ms": 1_000_000})
async def jitter_rolls_the_log_early(cluster):
    await cluster.create_topic()
    for steps in range(6, 0, -1):
        await cluster.produce(age_s=steps * 990)
    assert len(cluster.files(".log")) > 3  # Without jitter each segment takes two records.


@probe({"log.preallocate": "true"})
async def segments_are_preallocated(cluster):
    await cluster.create_topic(segment_bytes=1 << 20)
    await cluster.produce()
    assert len(cluster.log()) == 1 << 20


@probe(
    {
        "log.segment.bytes": 1 << 20,
        "log.retention.bytes": 500_000,
        "log.segment.delete.delay.ms": 2000,
    },
    given=RETENTION,
)
async def retention_by_size(cluster):
    await cluster.create_topic()
    for _ in range(2):
        await cluster.produce(bytes(600_000))
    await cluster.until(lambda: cluster.files(".deleted"), 1)
    assert 600_000 < len(cluster.log()) < 700_000
    await cluster.until(lambda: not cluster.files(".deleted"), 3)


@probe({"log.retention.ms": 2000}, given=RETENTION)
async def retention_by_time(cluster):
    await cluster.create_topic()
    with cluster.takes(1.9):
        await cluster.produce()
        await cluster.until(lambda: not cluster.log(), 3)


async def two_records_are_flushed(cluster, each_within_s):
    for offset in (1, 2):  # minikafka flushes the first one in any case.
        await cluster.produce()
        await until_checkpointed(cluster, "recovery-point-offset-checkpoint", each_within_s, offset)


@probe({"log.flush.interval.messages": 1}, given=CHECKPOINTS)
async def flushes_by_count(cluster):
    await cluster.create_topic()
    await two_records_are_flushed(cluster, 1)


@probe(
    {"log.flush.interval.ms": 3000}, given=CHECKPOINTS | {"log.flush.scheduler.interval.ms": 500}
)
async def flushes_by_time(cluster):
    await cluster.create_topic()
    with cluster.takes(3):
        await two_records_are_flushed(cluster, 5)


@probe(
    {
        "log.cleanup.policy": "compact",
        "log.cleaner.backoff.ms": 300,
        "log.cleaner.min.cleanable.ratio": 0.001,
        "log.cleaner.min.compaction.lag.ms": 3000,
        "log.cleaner.delete.retention.ms": 100,
    }
)
async def compaction(cluster):
    async def produce_and_roll(value, key):
        await cluster.produce(value, key=key)
        await asyncio.sleep(0.1)
        await cluster.produce(key=b"in the next segment")

    await cluster.create_topic(segment_ms=10)
    await cluster.produce(bytes(5000), key=b"keeps the dirty ratio low")
    await cluster.produce(b"outdated", key=b"deleted")
    with cluster.takes(2.9):
        await produce_and_roll(None, b"deleted")
        await cluster.until(lambda: b"outdated" not in cluster.log(), 4)
    await produce_and_roll(b"value", b"makes the log dirty")
    await cluster.until(lambda: b"deleted" not in cluster.log(), 4)
    await cluster.produce(b"outdated", key=b"updated")
    await produce_and_roll(b"value", b"updated")
    await cluster.until(lambda: b"outdated" not in cluster.log(), 4)


@probe({"log.cleaner.max.compaction.lag.ms": 10_000})
async def overdue_compaction(cluster):
    await cluster.create_topic(cleanup_policy="compact", min_cleanable_dirty_ratio=1)
    for value, age_s in ((b"outdated", 50), (b"value", 30), (b"value", 0)):
        await cluster.produce(value, key=b"key", age_s=age_s)
    await cluster.until(lambda: b"outdated" not in cluster.log(), CLEANER_BACKOFF_S + 1)


@probe({"max.decompressed.message.bytes": 6000})
async def limit_of_compressed_records(cluster):
    await cluster.create_topic()
    assert await cluster.produce(bytes(5900), codec=1) == ErrorCode.NONE
    assert await cluster.produce(bytes(6000), codec=1) == ErrorCode.INVALID_RECORD
