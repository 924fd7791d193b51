"""Causes the losses of guarantees.md that one log can suffer, and follows each remedy."""

import asyncio
from functools import partial

import pytest
from harness.promises import shows
from harness.protocol.share_worker import Queue
from harness.tools.examinations import codes
from simulation.replication.test_documented_losses import restart_with
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import image, run
from unit.records.raw import batch, record

from minikafka.doctor.examination import examine_cluster
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import produce
from minikafka.records.compression import Codec, compress
from minikafka_client import Admin, ClientError, Consumer, NewTopic, Producer, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

FIRST = TopicPartition("t", 0)
METADATA = "/__cluster_metadata-0/"
HOUR_S = 3600
RETENTION = {"log.retention.ms": str(1000 * HOUR_S), "log.retention.check.interval.ms": "5000"}


async def produce_batch(node, data):
    """Send one batch to partition 0 of the topic, and return the error code."""
    partitions = [produce.PartitionProduceData(index=0, records=data)]
    topic = produce.TopicProduceData(name="t", topic_id=node.topic_id, partition_data=partitions)
    response = await node.ask(produce.ProduceRequest(acks=-1, timeout_ms=5000, topic_data=[topic]))
    return response.responses[0].partition_responses[0].error_code


async def write(world, *values, **options):
    async with Producer(world.bootstrap) as producer:
        for value in values:
            await producer.send("t", value, **options)


@shows(
    "An invalid compressed batch",
    "Keep batches within the limits, and leave `minikafka.trust.compressed.batches` off.",
    "A wrong length that cuts only the last record's headers still passes.",
)
@pytest.mark.parametrize(
    "cause", ["too large", "trusted", "cut headers", "emulated", "cut value", None]
)
@simulated(1)
async def test_consumers_stop_at_an_invalid_batch_that_was_not_checked(world, cause):
    (node,) = world.nodes
    if cause == "trusted":
        node.crash(power=False)
        node.configure({"minikafka.trust.compressed.batches": "true"})
        await world.start()
    elif cause == "emulated":
        await restart_with(world, {"minikafka.emulate.kafka": "true"})
    length = {"cut headers": 10, "cut value": 6, "emulated": 6}.get(cause)
    last = record(1, headers=[(b"trace", b"id")], length=length) if length else record(1)[:-2]
    records = [record(value=bytes(9 << 20 if cause == "too large" else 9)), last]
    data = batch(
        records,
        compress=partial(compress, Codec.ZSTD),
        attributes=Codec.ZSTD,
        base_timestamp=node.machine.wall_ms() + 60_000,
    )
    await world.create([1])
    async with Queue(world.bootstrap, "t") as broker:
        broker.topic_id = image(world).topics["t"].topic_id
        is_stored = await produce_batch(broker, data) == ErrorCode.NONE
    await write(world, b"later")
    assert is_stored == (cause not in (None, "cut value"))
    if is_stored:
        with pytest.raises(ClientError):
            await world.stored()
    else:
        assert await world.stored() == [b"later"]


@shows("A new partition refuses", "Create topics in advance")
@pytest.mark.parametrize("is_in_advance", [False, True])
@simulated("1+3")
async def test_a_first_batch_is_refused_for_good_once_the_second_is_stored(world, is_in_advance):
    """Send two batches and a retry of the first, each over a new connection."""
    leader = world.nodes[1]
    now_ms = leader.machine.wall_ms()
    first, second = (
        batch(base_timestamp=now_ms, producer_id=7, producer_epoch=0, base_sequence=sequence)
        for sequence in (0, 1)
    )
    if not is_in_advance:
        world.network.cut("b1", "c1")  # The leader learns of the topic after the other brokers.
    async with Admin(world.nodes[2].address) as admin, Queue(leader.address, "t") as broker:
        creation = asyncio.ensure_future(admin.create_topic(NewTopic("t", assignments={0: [1]})))
        await (creation if is_in_advance else until(lambda: "t" in image(world).topics))
        broker.topic_id = image(world).topics["t"].topic_id
        errors = [await produce_batch(broker, first)]
        if not is_in_advance:
            world.network.heal("b1", "c1")
        await creation
        errors += [await produce_batch(broker, second), await produce_batch(broker, first)]
    last = ErrorCode.NONE if is_in_advance else ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    assert (errors[1:], len(await world.stored())) == ([ErrorCode.NONE, last], 1 + is_in_advance)


@shows("Damage goes unnoticed", "No remedy is known for a damaged offset.")
@simulated(1)
async def test_a_flipped_bit_in_an_offset_makes_a_consumer_skip_records(world):
    values = [b"%d" % number for number in range(8)]
    await world.create([1])
    await write(world, *values)
    ((path, size),) = world.nodes[0].segments("t-0")
    world.nodes[0].disk.flip(path, size // 8 + 7, 4)  # The second batch now claims offset 5.
    assert await world.stored() == [*values[:2], *values[6:]]


@shows("A single node whose disk", "Set `minikafka.cluster.creation.enable=false`.")
@pytest.mark.parametrize("settings", [{}, {"minikafka.cluster.creation.enable": "false"}])
@simulated(1)
async def test_a_node_without_its_disk_starts_an_empty_cluster(world, settings):
    (node,) = world.nodes
    await world.create([1])
    await write(world, b"before")
    node.crash(power=False)
    mounted = node.copy_files()
    node.replace_files({})
    node.configure(settings)
    node.start()
    await until(lambda: node.is_serving or node.failure)
    assert node.is_serving == (not settings)
    if node.is_serving:
        await write(world, b"hidden by the mount")
        assert await world.stored() == [b"hidden by the mount"]
    await asyncio.sleep(1)
    node.crash(power=False)
    node.replace_files(mounted)
    await world.start()
    assert await world.stored() == [b"before"]


@shows("A backup is unpacked", "Restore into an empty directory.")
@pytest.mark.parametrize("is_emptied", [False, True])
@simulated(1, {"metadata.log.max.snapshot.interval.ms": "1000"})
async def test_newer_files_hide_the_topic_of_a_backup(world, is_emptied):
    (node,) = world.nodes
    await world.create([1])
    await write(world, b"saved")
    backup = node.copy_files()
    async with Admin(world.bootstrap) as admin:
        await admin.delete_topic("t")
    await asyncio.sleep(3)
    node.stop()
    await node.down.wait()
    node.replace_files(backup if is_emptied else node.copy_files() | backup)
    await world.start()
    assert await world.stored() == [b"saved"] * is_emptied


@shows("A node starts with older metadata", "Never restore `__cluster_metadata-0` alone.")
@pytest.mark.parametrize("is_outdated", [False, True])
@simulated(1, RETENTION)
async def test_older_metadata_deletes_old_records_and_drops_new_ones(world, is_outdated):
    """The backup knows neither the longer retention nor the producer ids that are in use."""
    (node,) = world.nodes
    await world.create([1], [1])
    backup = node.copy_files()
    await restart_with(world, {})  # The node takes a new block of producer ids.
    await run(world, "configs alter topic t --set retention.ms=-1")
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"kept", partition=0)
        old_ms = node.machine.wall_ms() - 2000 * HOUR_S
        await producer.send("t", b"old", partition=1, timestamp_ms=old_ms)
    node.stop()
    await node.down.wait()
    if is_outdated:
        metadata = {path: data for path, data in backup.items() if METADATA in path}
        rest = {path: data for path, data in node.copy_files().items() if METADATA not in path}
        del rest[f"{node.log_dirs[0]}/broker-epoch"]  # The node would refuse to start.
        node.replace_files(rest | metadata)
    ((path, _),) = node.segments("t-1")
    node.disk.names.file(path).modified_ms = old_ms  # The record has also arrived long ago.
    await world.start()
    await write(world, b"new", partition=0)
    await asyncio.sleep(40)
    assert await world.stored() == [b"kept"] + [b"new", b"old"] * (not is_outdated)


@shows("After a change to `cleanup.policy=compact`", "Copy those records to another topic first.")
@pytest.mark.parametrize("is_copied", [False, True])
@pytest.mark.parametrize(
    ("configs", "emulates", "is_kept"),
    [
        ("", False, True),
        ("--set retention.ms=-1", False, True),
        ("--set retention.ms=1000", False, False),
        ("", True, False),
    ],
)
@simulated(1, {"log.roll.ms": "1000"})
async def test_compaction_deletes_old_records_without_a_key(
    world, is_copied, configs, emulates, is_kept
):
    async def read(topic):
        async with Consumer(world.bootstrap, topic, start="earliest", until="end") as consumer:
            return [each async for each in consumer]

    await restart_with(world, {"minikafka.emulate.kafka": str(emulates).lower()})
    await world.create([1])
    await run(world, "topics create copy")
    await write(world, b"no key")
    await write(world, b"replaced", key=b"key")
    await write(world, b"keyed", key=b"key")
    if is_copied:
        async with Producer(world.bootstrap) as producer:
            await producer.send_many("copy", [r.value for r in await read("t") if r.key is None])
    await run(world, f"configs alter topic t --yes --set cleanup.policy=compact {configs}")
    await asyncio.sleep(2)
    await write(world, b"next segment", key=b"other")
    await asyncio.sleep(60)
    assert await world.stored() == [b"no key"] * is_kept + [b"keyed", b"next segment"]
    assert [each.value for each in await read("copy")] == [b"no key"] * is_copied


@shows(
    "An idempotent producer's retry",
    "Raise `producer.id.expiration.ms` above the records' age, or set "
    "`message.timestamp.type=LogAppendTime`.",
)
@pytest.mark.parametrize(
    "remedy",
    [
        None,
        "a short outage",
        f"broker --set producer.id.expiration.ms={72_000 * HOUR_S}",
        "topic t --set message.timestamp.type=LogAppendTime",
    ],
)
@simulated(1, {"producer.id.expiration.check.interval.ms": "20000"})
async def test_a_retry_with_an_old_timestamp_is_stored_twice_after_two_checks(world, remedy):
    (node,) = world.nodes
    await world.create([1])
    if remedy and "--set" in remedy:
        assert await run(world, f"configs alter {remedy}") == []
    old_ms = node.machine.wall_ms() - 48_000 * HOUR_S
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"first", timestamp_ms=old_ms)
        world.network.cut("b1", "app", both=False)
        sending = asyncio.ensure_future(producer.send("t", b"retried", timestamp_ms=old_ms))
        await asyncio.sleep(1)
        world.network.reset("b1", "app")
        node.stop()
        await node.down.wait()
        world.network.cut("app", "b1", both=False)
        await world.start()
        await asyncio.sleep(22 if remedy == "a short outage" else 45)
        world.network.heal("app", "b1")
        await sending
    assert await world.stored() == [b"first"] + [b"retried"] * (1 if remedy else 2)


async def lag(world):
    async with Admin(world.bootstrap) as admin:
        return (await admin.group_lag("g"))[FIRST].lag


async def consume(world):
    async with Consumer(world.bootstrap, "t", group="g", start="earliest") as consumer:
        return [each.value async for each in consumer.records(1000)]


@shows("Retention deletes unread", "Monitor the lag")
@pytest.mark.parametrize("is_monitored", [False, True])
@simulated(1, RETENTION | {"log.retention.ms": "40000"})
async def test_retention_deletes_what_a_group_has_not_read(world, is_monitored):
    await world.create([1])
    await write(world, b"read")
    await consume(world)
    await write(world, b"unread")
    received = []
    for _ in range(3):
        await asyncio.sleep(20)
        if is_monitored and await lag(world):
            received += await consume(world)
    assert received + await consume(world) == [b"unread"] * is_monitored


@shows("Retention deletes unread", "and the clocks.")
@pytest.mark.parametrize("ahead_s", [0, 2 * HOUR_S])
@simulated(1, RETENTION)
async def test_a_clock_that_is_ahead_deletes_early(world, ahead_s):
    await world.create([1])
    await write(world, b"new")
    world.nodes[0].machine.wall_offset_s = ahead_s
    async with Admin(world.bootstrap) as admin:
        reported = "clock" in codes(await examine_cluster(admin, watch_s=0))
    await asyncio.sleep(40)
    assert (reported, await world.stored()) == ((True, []) if ahead_s else (False, [b"new"]))


@shows("Retention deletes unread", "For old records, set `message.timestamp.type=LogAppendTime`.")
@pytest.mark.parametrize("kind", ["CreateTime", "LogAppendTime"])
@simulated(1, RETENTION)
async def test_an_old_timestamp_deletes_early(world, kind):
    await world.create([1])
    await run(world, "configs alter topic t --set cleanup.policy=compact,delete")
    await run(world, f"configs alter topic t --set message.timestamp.type={kind}")
    old_ms = world.nodes[0].machine.wall_ms() - 2000 * HOUR_S
    await write(world, b"old", key=b"key", timestamp_ms=old_ms)
    await asyncio.sleep(40)
    assert await world.stored() == [b"old"] * (kind == "LogAppendTime")
