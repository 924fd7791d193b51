"""Probes for the log cleaner, flushing and metadata log retention. They need real processes."""

import asyncio
import re
from pathlib import PurePath

from minikafka.protocol.errors import ErrorCode
from minikafka.server.raft_core.snapshots import parse_snapshot_name
from minikafka_client import ResourceType
from setting_effects.cluster import METADATA_LOG
from setting_effects.probe import probe
from setting_effects.topic_defaults import CHECKPOINTS, two_records_are_flushed

EAGER_CLEANER = {"log.cleaner.backoff.ms": 300}


async def write_dirty_segment(cluster, key_count, value=b""):
    await cluster.create_topic(cleanup_policy="compact", segment_ms=500_000)
    for key in range(key_count):
        assert await cluster.produce(value, key=b"%d" % key, age_s=1000) == ErrorCode.NONE
    assert await cluster.produce(key=b"in the next segment") == ErrorCode.NONE


async def stop_compacting(cluster):
    """Free the cleaner for the topics of later probes."""
    await cluster.admin.alter_configs(
        ResourceType.TOPIC, cluster.name, {"cleanup.policy": "delete"}
    )


def cleaned_offset(cluster):
    files = cluster.nodes[1].home.glob("*/cleaner-offset-checkpoint")
    found = re.search(rf"{cluster.name} 0 (\d+)", "".join(file.read_text() for file in files))
    return int(found[1]) if found else 0


async def assert_stays_dirty(cluster):
    await asyncio.sleep(2 + cluster.slack_s)
    assert not cleaned_offset(cluster)


@probe({"log.cleaner.enable": "false"}, given=EAGER_CLEANER)
async def disabled_cleaner(cluster):
    await write_dirty_segment(cluster, 2)
    await assert_stays_dirty(cluster)


@probe(
    {"log.cleaner.dedupe.buffer.size": 2 << 20, "log.cleaner.io.buffer.load.factor": "0.001"},
    given=EAGER_CLEANER,
)
async def a_pass_ends_when_the_offset_map_is_full(cluster):
    """This shares a cluster with `throttled_cleaner`, whose low rate separates the passes."""
    await write_dirty_segment(cluster, 100)  # The map holds 87 keys.
    await cluster.until(lambda: cleaned_offset(cluster), 10)
    assert cleaned_offset(cluster) < 100
    await stop_compacting(cluster)


@probe({"log.cleaner.io.max.bytes.per.second": "5000.0"}, given=EAGER_CLEANER)
async def throttled_cleaner(cluster):
    """This keeps the cleaner busy until the restart, so it must be the last probe of
    the cleaner.
    """
    await write_dirty_segment(cluster, 2, bytes(120_000))
    await assert_stays_dirty(cluster)
    await stop_compacting(cluster)


@probe({"log.flush.scheduler.interval.ms": 500}, given=CHECKPOINTS)
async def idle_logs_are_flushed(cluster):
    await cluster.create_topic(flush_ms=3000)
    await two_records_are_flushed(cluster, 5)


@probe({"metadata.max.idle.interval.ms": 0})
async def an_idle_metadata_log_does_not_grow(cluster):
    async def stands_still():
        before = (await cluster.quorum()).high_watermark
        await asyncio.sleep(2)
        return (await cluster.quorum()).high_watermark == before

    await cluster.until(stands_still, 5)


async def write_a_megabyte_of_metadata(cluster):
    for number in range(4):
        padding = {f"padding.{key}": str(number).ljust(25_000, "x") for key in range(10)}
        await cluster.admin.alter_configs(ResourceType.BROKER, "", padding)


def latest_snapshot(cluster):
    """Return the end offset and the epoch of the latest metadata snapshot."""
    names = (PurePath(path).name for path in cluster.files(".checkpoint", METADATA_LOG))
    return max(map(parse_snapshot_name, names), default=(0, 0))


async def cause_snapshot(cluster):
    before = latest_snapshot(cluster)
    await write_a_megabyte_of_metadata(cluster)
    await cluster.until(lambda: latest_snapshot(cluster) > before, 5)


@probe(
    {
        "metadata.log.max.record.bytes.between.snapshots": 900_000,
        "metadata.log.segment.bytes": 8 << 20,
        "metadata.max.retention.bytes": 1,
    }
)
async def metadata_log_sizes(cluster):
    active_segment = cluster.files(".log", METADATA_LOG)[-1]
    for _ in range(11):
        await cause_snapshot(cluster)
    # Apache Kafka applies retention once a minute.
    await cluster.until(lambda: active_segment not in cluster.files(".log", METADATA_LOG), 61)
    await cause_snapshot(cluster)
