"""A read with `until` returns exactly the records below its bounds, and then ends by itself."""

import asyncio
from contextlib import suppress
from datetime import UTC, datetime

import pytest
from simulation.sdk_world import intercept, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchResponse
from minikafka.protocol.messages.list_offsets import ListOffsetsResponse
from minikafka.protocol.messages.metadata import MetadataResponse
from minikafka.runtime.clock import WallClock
from minikafka.sim.cluster.topologies import rack_of
from minikafka_client import (
    Admin,
    BrokerError,
    ConfigError,
    Consumer,
    CorruptData,
    NewTopic,
    Producer,
    ResourceType,
    Timeout,
    TopicPartition,
)
from minikafka_client.cluster import Cluster

pytestmark = pytest.mark.usefixtures("quiet")

A, B, C, EMPTY = PARTITIONS = [TopicPartition("t", number) for number in range(4)]
ALL = [(partition, offset) for partition in range(3) for offset in range(6)]
PROTOCOLS = [{}, {"assignors": ["range"]}, {"group_protocol": "consumer"}]


async def prepare(world):
    """Write six records, one second apart, to each of three brokers. One broker is slow."""
    await world.create([1], [2], [3], [1])
    async with Producer(world.bootstrap, linger_ms=50) as producer:
        for partition, offset in ALL:
            await producer.send("t", b"", partition=partition, timestamp_ms=1000 * offset + 1000)
    world.shape("b3", latency_s=0.2)


async def write_more(world):
    async with Producer(world.bootstrap) as producer:
        for partition in range(4):
            await producer.send("t", b"late", partition=partition)


def reader(world, **options):
    return Consumer(world.bootstrap, "t", **{"start": "earliest", "until": "end"} | options)


def places(records):
    return sorted((record.partition, record.offset) for record in records)


async def by_records(consumer):
    return places([record async for record in consumer])


async def by_batches(consumer):
    return places([record async for batch in consumer.batches(60_000) for record in batch])


async def by_lists(consumer):
    records = []
    while not consumer.stopped:
        records += await consumer.poll(max_records=5, fill=True)
    return places(records)


@pytest.mark.parametrize(
    ("read", "group"), [(by_records, None), (by_batches, "g"), (by_lists, None), (by_lists, "g")]
)
@simulated("1+3")
async def test_a_read_ends_at_the_end_offsets_of_its_start(world, read, group):
    await prepare(world)
    async with reader(world, group=group) as consumer:
        await write_more(world)
        assert not consumer.stopped
        assert await read(consumer) == ALL
        assert (consumer.stopped, await consumer.next_batch()) == (True, None)
        await asyncio.sleep(3)
        assert consumer.stalls() == {}
        consumer.seek(B, 4)
        await asyncio.sleep(1)
        assert await read(consumer) == [(1, 4), (1, 5)]
    if group:
        async with reader(world, group=group) as consumer:
            assert await consumer.committed(PARTITIONS) == {A: 6, B: 6, C: 6}
            assert await read(consumer) == [(0, 6), (1, 6), (2, 6), (3, 0)]
        async with reader(world, group=group) as consumer:
            assert await read(consumer) == []


@simulated("1+3")
async def test_a_read_ends_at_given_offsets_inside_a_batch(world):
    await prepare(world)
    async with reader(world, group="g", until={A: 2, C: 7}) as consumer:
        reading = asyncio.ensure_future(by_batches(consumer))
        await asyncio.sleep(10)
        assert not reading.done()
        await write_more(world)
        assert await reading == [(0, 0), (0, 1), *((2, offset) for offset in range(7))]
        await consumer.commit()
        assert await consumer.committed(PARTITIONS) == {A: 2, B: 0, C: 7, EMPTY: 0}


@simulated("1+3")
async def test_a_read_ends_at_a_past_or_future_time(world):
    await prepare(world)
    for second, count in ((-5, 0), (4, 3), (4.0005, 4), (100, 6)):
        async with reader(world, until=datetime.fromtimestamp(second, UTC)) as consumer:
            assert await by_records(consumer) == [each for each in ALL if each[1] < count]
    end_ms = WallClock().now_ms() + 20_000
    async with reader(world, until=datetime.fromtimestamp(end_ms / 1000, UTC)) as consumer:
        assert places(await consumer.poll(max_records=18, fill=True)) == ALL
        await write_more(world)
        assert len(await consumer.poll(max_records=4, fill=True)) == 4
        assert WallClock().now_ms() < end_ms
        assert await by_records(consumer) == []
        assert end_ms <= WallClock().now_ms() < end_ms + 3000


async def compact_on_one_replica(world, broker_id, timestamp_type="CreateTime"):
    """Write offsets 0 to 5 to brokers 1 and 2, of which one removes 2 and 3. Return a time.

    With CreateTime, the first five records are one batch, and only the offsets 2 and 5 are at or
    after that time. With LogAppendTime, all offsets from 2 on are.
    """
    configs = {"segment.ms": "5000", "message.timestamp.type": timestamp_type}
    async with Admin(world.bootstrap) as admin:
        policy = {"log.cleanup.policy": "compact", "log.cleaner.min.cleanable.ratio": "0"}
        await admin.alter_configs(ResourceType.BROKER, str(broker_id), policy)
        await admin.create_topic(NewTopic("t", assignments={0: [1, 2]}, configs=configs))
    time_ms = WallClock().now_ms() + 2000
    async with Producer(world.bootstrap, linger_ms=50, compression="gzip") as producer:
        for offset, key in enumerate("abcccd"):
            if offset == 5 or (offset == 2 and timestamp_type == "LogAppendTime"):
                await asyncio.sleep(10 if offset == 5 else 3)
            delta_ms = {2: 0, 5: 10_000}.get(offset, -1)
            await producer.send("t", b"", key=key.encode(), timestamp_ms=time_ms + delta_ms)
    await asyncio.sleep(20)
    return datetime.fromtimestamp(time_ms / 1000, UTC)


@pytest.mark.parametrize(
    ("read", "timestamp_type"),
    [(by_records, "CreateTime"), (by_batches, "CreateTime"), (by_lists, "LogAppendTime")],
)
@simulated("1+3", racks=True)
async def test_a_time_ends_the_read_of_a_less_compacted_follower(world, read, timestamp_type):
    until = await compact_on_one_replica(world, 1, timestamp_type)
    async with reader(world, group="g", until=until, client_rack=rack_of(2)) as consumer:
        assert await read(consumer) == ALL[:2]
        consumer.seek(A, 1)
        assert places(await consumer.poll(fill=True)) == ALL[1:2]
        consumer.give_back()
        assert await read(consumer) == ALL[1:2]
    async with reader(world, group="g", client_rack=rack_of(2)) as consumer:
        assert await consumer.committed([A]) == {A: 2}
        assert await read(consumer) == ALL[2:6]


@pytest.mark.parametrize(("compacting_id", "offsets", "end"), [(1, [0, 1], 2), (2, [0, 1, 4], 5)])
@simulated("1+3")
async def test_a_time_ends_the_read_of_a_new_leader(world, compacting_id, offsets, end):
    until = await compact_on_one_replica(world, compacting_id)
    async with Consumer(world.bootstrap, until=until, group="g") as consumer:
        consumer.assign({A: 0})
        consumer.pause()
        await asyncio.sleep(2)
        async with Admin(world.bootstrap) as admin:
            await admin.alter_partition_reassignments({A: [2]})
        await asyncio.sleep(5)
        consumer.resume()
        assert [record.offset async for record in consumer] == offsets
        await consumer.commit()
        assert await consumer.committed([A]) == {A: end}


@simulated("1+3")
async def test_a_time_without_a_match_stands_for_the_end(world):
    await prepare(world)
    async with Consumer(world.bootstrap, start="earliest", until="end") as consumer:
        found = await consumer.offsets_for_times({A: 5000, B: 9000})
        offsets = {key: each.offset for key, each in found.items()}
        assert offsets == {A: 4, B: -1}
        consumer.assign({**offsets, C: -1})
        assert await by_records(consumer) == [(0, 4), (0, 5), *ALL[12:]]
    async with reader(world, until=offsets) as consumer:
        assert await by_records(consumer) == ALL[:4] + ALL[6:12]


@pytest.mark.parametrize(("level", "count"), [("read_committed", 1), ("read_uncommitted", 3)])
@simulated(1)
async def test_markers_and_later_transactions_do_not_delay_the_end(world, level, count):
    await world.create([1], [1])
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        async with producer.transaction():
            await producer.send("t", b"committed", partition=0)
        with pytest.raises(LookupError):  # noqa: PT012  # The error aborts the transaction.
            async with producer.transaction():
                await producer.send_many("t", [b"aborted"] * 2, partition=1)
                await producer.flush()
                raise LookupError
        await asyncio.sleep(1)
        async with reader(world, isolation_level=level) as consumer, producer.transaction():
            await producer.send("t", b"open", partition=0)
            async with asyncio.timeout(5):
                assert len(await by_lists(consumer)) == count


@pytest.mark.parametrize(
    ("level", "offsets", "end"), [("read_committed", [0, 4], 6), ("read_uncommitted", [0], 2)]
)
@simulated(1)
async def test_only_a_visible_record_ends_a_read_at_a_time(world, level, offsets, end):
    """Markers have the broker's time, which is later than that of all these records."""
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        for second, commits in ((1, True), (9, False), (2, True), (5, True)):
            await producer.begin_transaction()
            await producer.send("t", b"", timestamp_ms=1000 * second)
            await (producer.commit_transaction() if commits else producer.abort_transaction())
    await asyncio.sleep(1)
    until = datetime.fromtimestamp(5, UTC)
    async with reader(world, until=until, isolation_level=level) as consumer:
        assert [record.offset async for record in consumer] == offsets
        assert await consumer.position(A) == end


@simulated(1)
async def test_a_late_record_before_the_position_does_not_end_the_read(world):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        for second in (1, 9, 2, 3, 5, 4):
            producer.post("t", b"", timestamp_ms=1000 * second)
    async with reader(world, until=datetime.fromtimestamp(5, UTC)) as consumer:
        assert await by_records(consumer) == ALL[:1]
        for start, end in ((2, 4), (0, 1), (5, 6), (4, 4)):
            consumer.seek(A, start)
            assert await by_records(consumer) == ALL[start:end]
            assert await consumer.position(A) == end


@pytest.mark.parametrize("read", [by_records, by_batches])
@simulated(1)
async def test_a_refused_batch_fails_only_a_read_that_may_need_its_records(world, read):
    await world.create([1])
    async with Producer(world.bootstrap, compression="gzip") as producer:
        for seconds in ([1], [5, 5, 7]):
            for second in seconds:
                producer.post("t", bytes(100), timestamp_ms=1000 * second)
            await producer.flush()
    options = {"max_decompressed_records": 2}
    async with reader(world, until=datetime.fromtimestamp(5, UTC), **options) as consumer:
        assert await read(consumer) == ALL[:1]
    async with reader(world, until=datetime.fromtimestamp(6, UTC), **options) as consumer:
        with pytest.raises(CorruptData, match="max_decompressed_records"):
            await read(consumer)


@simulated("1+3")
async def test_a_time_ends_the_read_after_a_rebalance_and_discarded_buffers(world):
    await prepare(world)
    options = {"group": "g", "until": datetime.fromtimestamp(4, UTC), "assignors": ["range"]}
    async with reader(world, max_buffered_bytes=1, **options) as first:
        seen = places(await first.poll(max_records=1))
        await first.commit()
        await asyncio.sleep(2)
        first.pause()
        await asyncio.sleep(2)
        first.resume()
        async with reader(world, **options) as second:
            for share in await asyncio.gather(by_lists(first), by_batches(second)):
                seen += share
    assert sorted(seen) == [each for each in ALL if each[1] < 3]
    async with reader(world, **options) as consumer:
        assert await by_records(consumer) == []
        assert await consumer.committed([A, B, C]) == {A: 3, B: 3, C: 3}


@simulated("1+3")
async def test_a_read_waits_for_paused_partitions_and_records_that_were_given_back(world):
    await prepare(world)
    async with reader(world) as consumer:
        consumer.pause(B, EMPTY)
        assert places(await consumer.poll(fill=True)) == ALL[:6] + ALL[12:]
        assert (await consumer.poll(timeout_ms=5000), consumer.stopped) == ([], False)
        consumer.resume(B)
        assert places(await consumer.poll(fill=True)) == ALL[6:12]
        assert not consumer.stopped
        consumer.give_back()
        assert await by_lists(consumer) == ALL[6:12]


@pytest.mark.parametrize("options", PROTOCOLS)
@simulated("1+3")
async def test_members_that_come_and_go_leave_no_partition_unread(world, options):
    async def member(delay_s):
        await asyncio.sleep(delay_s)
        async with reader(world, group="g", max_poll_records=1, **options) as consumer:
            async for record in consumer:
                seen.append(record)
                await asyncio.sleep(0.9)

    seen = []
    await prepare(world)
    await asyncio.gather(*map(member, (0, 3, 3, 4, 5, 9)))
    assert places(seen) == ALL


@pytest.mark.parametrize("options", PROTOCOLS)
@simulated("1+3")
async def test_a_new_member_waits_for_its_share(world, options):
    await prepare(world)
    async with reader(world, group="g", until=None, auto_commit_ms=None, **options) as idle:
        await asyncio.sleep(10)
        async with reader(world, group="g", **options) as consumer:
            await write_more(world)
            read = await by_records(consumer)
            assert (len(idle.assignment), len(consumer.assignment)) == (2, 2)
            assert read == [each for each in ALL if ("t", each[0]) in consumer.assignment]


@simulated(1)
async def test_a_member_without_partitions_ends(world):
    await world.create([1])
    async with reader(world, group="g") as first, reader(world, group="g") as second:
        assert await asyncio.gather(by_records(first), by_records(second)) == [[], []]
        assert len(first.assignment + second.assignment) == 1


@simulated("1+3")
async def test_a_committed_offset_beyond_the_log_is_reset(world):
    await prepare(world)
    async with Consumer(world.bootstrap, group="g") as consumer:
        await consumer.commit({A: 1000})
    async with reader(world, group="g") as consumer:
        assert await by_records(consumer) == ALL


@simulated("1+3")
async def test_a_read_ends_although_its_records_have_disappeared(world, monkeypatch):
    async def as_before_a_truncation(response):
        response.topics[0].partitions[0].offset += 5

    await prepare(world)
    intercept(monkeypatch, ListOffsetsResponse, as_before_a_truncation)
    async with reader(world) as consumer:
        assert await by_records(consumer) == ALL
    async with Admin(world.bootstrap) as admin:
        await admin.delete_records({A: 6})
    async with reader(world, until={A: 3}) as consumer:
        assert await by_records(consumer) == []


@simulated("1+3")
async def test_lag_is_zero_only_at_the_end(world):
    await prepare(world)
    async with reader(world, until=None) as consumer:
        count = 0
        while consumer.lag() != 0:
            count += len(await consumer.poll(timeout_ms=10))
        assert count == len(ALL)
        consumer.pause(A)
        await asyncio.sleep(1)
        consumer.seek(A, 7)
        assert consumer.lag() is None


@simulated(1)
async def test_a_missing_topic_is_not_mistaken_for_an_empty_one(world):
    with pytest.raises(Timeout):
        await reader(world, group="g", allow_auto_create_topics=False).start()


@pytest.mark.parametrize("until", ["latest", 5, {A: -1}, {A: "5"}, {"t": 5}])
def test_a_malformed_bound_is_rejected(until):
    with pytest.raises(ConfigError):
        Consumer("localhost:9092", until=until)


async def expire(world, topic_partition, offset):
    async with Admin(world.bootstrap) as admin:
        await admin.delete_records({topic_partition: offset})


@pytest.mark.parametrize("options", PROTOCOLS)
@simulated("1+3")
async def test_a_periodic_job_reads_again_after_its_offset_has_expired(world, options):
    async def run():
        async with reader(world, group="g", start="latest", **options) as consumer:
            return await by_lists(consumer)

    await prepare(world)
    await run()
    await write_more(world)
    await write_more(world)
    await expire(world, A, 7)
    assert (0, 7) not in await run()
    await write_more(world)
    assert await run() == [(0, 8), (1, 8), (2, 8), (3, 2)]


@pytest.mark.parametrize("is_expired", [False, True])
@simulated("1+3")
async def test_a_seek_without_a_read_is_not_committed(world, is_expired):
    await prepare(world)
    await expire(world, A, 2)
    async with Consumer(world.bootstrap, group="g", auto_commit_ms=60_000) as consumer:
        await consumer.commit({A: 1 if is_expired else 3})
        consumer.assign([A])
        await asyncio.sleep(2)
        consumer.seek(A, 5 if is_expired else 100)
        await asyncio.sleep(2)
    async with Admin(world.bootstrap) as admin:
        assert await admin.list_group_offsets("g") == {A: 1 if is_expired else 3}


@simulated(1)
async def test_only_options_that_allow_no_record_cause_a_warning(world, logged):
    async def warning(*topics, **options):
        logged.clear()
        async with Consumer(world.bootstrap, *topics, **{"until": "end"} | options) as consumer:
            await by_records(consumer)
            await by_records(consumer)
        assert logged.text.count("cannot return any record") <= 1
        return logged.text.partition("cannot return any record")[2]

    await world.create([1], [1], [1], [1])
    assert not await warning("t", start="earliest")
    await write_more(world)
    assert not await warning("t")
    assert "start='earliest'" in await warning("t", start="latest")
    assert "start='earliest'" in await warning("t", start="latest", until={A: 1})
    assert "start='earliest'" in await warning("t", start="latest", group="g")
    assert not await warning("t", start="latest", group="g")
    soon = datetime.fromtimestamp(WallClock().now_ms() / 1000 + 3, UTC)
    assert not await warning("t", start="latest", until=soon)
    assert "assign()" in await warning(start="earliest", until={A: 1})
    assert "names none" in await warning("t", start="earliest", until={("other", 0): 1})


@pytest.mark.parametrize("bound", [6, 7])
@simulated("1+3")
async def test_a_lasting_wait_is_logged_once_and_does_not_end_the_read(
    world, logged, monkeypatch, bound
):
    async def without_records(response):
        await asyncio.sleep(1)
        response.responses[0].partitions[0].records = None

    await prepare(world)
    intercept(monkeypatch, FetchResponse, *[without_records] * 25 * (bound == 6))
    async with reader(world, until={A: bound}) as consumer:
        reading = asyncio.ensure_future(by_records(consumer))
        await asyncio.sleep(24)
        assert logged.text.count("has been waiting for t-0") == 1
        assert ("sends no records" if bound == 6 else "not been written") in logged.text
        await write_more(world)
        assert len(await reading) == bound


async def forty_partitions(world):
    await world.create(*[[1]] * 40)
    async with Producer(world.bootstrap) as producer:
        for partition in range(40):
            await producer.send("t", bytes(1000), partition=partition)


@simulated(1)
async def test_a_partition_that_waits_for_its_turn_causes_no_warning(world, logged):
    await forty_partitions(world)
    world.shape("b1", latency_s=0.4)
    async with reader(world, fetch_max_bytes=1500) as consumer:
        reading = asyncio.ensure_future(by_records(consumer))
        await asyncio.sleep(25)
        assert any(stall.duration_ms > 10_000 for stall in consumer.stalls().values())
        assert len(await reading) == 40
    assert "has been waiting" not in logged.text


@simulated(1)
async def test_a_failing_partition_is_logged_while_others_advance(world, logged, monkeypatch):
    async def fail_the_last(response):
        for each in response.responses[0].partitions:
            if each.partition_index == 39:
                each.error_code = int(ErrorCode.KAFKA_STORAGE_ERROR)

    await forty_partitions(world)
    world.shape("b1", latency_s=0.4)
    waiting = intercept(monkeypatch, FetchResponse, *[fail_the_last] * 100)
    async with reader(world, fetch_max_bytes=1500) as consumer:
        reading = asyncio.ensure_future(by_records(consumer))
        await asyncio.sleep(25)
        assert logged.text.count("has been waiting") == 1
        assert "has been waiting for t-39 for" in logged.text
        waiting.clear()
        assert len(await reading) == 40


@simulated(1)
async def test_a_warning_lists_only_a_few_partitions(world, logged):
    await forty_partitions(world)
    async with reader(world, until={("t", each): 2 for each in range(40)}) as consumer:
        assert len([record async for record in consumer.records(15_000)]) == 40
    assert "t-8, t-9 and 30 more for 10 s" in logged.text


KINDS = {
    "alone": {},
    "pattern": {"pattern": "t|u"},
    "member": {"group": "g"},
    "modern member": {"group": "g", "group_protocol": "consumer"},
}


@pytest.mark.parametrize("event", ["deleted", "recreated", "deleted after its end"])
@pytest.mark.parametrize("kind", KINDS)
@simulated(1)
async def test_a_deleted_topic_fails_only_a_read_that_needs_it(world, kind, event):
    await world.create([1])
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        await admin.create_topic(NewTopic("u", 1))
        for topic in "tu" * 5:
            await producer.send(topic, bytes(1000))
        topics = [] if kind == "pattern" else ["t", "u"]
        options = {"start": "earliest", "until": "end", "partition_max_bytes": 500} | KINDS[kind]
        async with Consumer(world.bootstrap, topics, **options) as consumer:
            await asyncio.sleep(2)
            if is_complete := event == "deleted after its end":
                consumer.pause(("u", 0))
                assert len([each async for each in consumer.records(2000)]) == 5
            await admin.delete_topic("t")
            if event == "recreated":
                await world.create([1])
            if is_complete:
                await asyncio.sleep(10)
                consumer.resume()
                assert len(await by_records(consumer)) == 5
            else:
                with pytest.raises(BrokerError, match=r"^t: UNKNOWN_TOPIC_OR") as raised:
                    await by_records(consumer)
                assert not raised.value.retriable


@pytest.mark.parametrize("brokers", ["one for long", "all briefly", "the only one that answers"])
@simulated("1+3")
async def test_stale_metadata_does_not_fail_a_read(world, monkeypatch, brokers):
    async def answer(cluster, node_id, request, kind, *arguments, **options):
        response = await ask(cluster, node_id, request, kind, *arguments, **options)
        is_stale = now() < stale_until and (brokers != "one for long" or node_id != 2)
        if kind is MetadataResponse and is_stale:
            if brokers == "the only one that answers" and node_id != 1 and now() > stale_until - 14:
                raise Timeout("the broker is restarting")
            for topic in response.topics:
                topic.error_code, topic.partitions = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, []
        return response

    await prepare(world)
    now, ask = asyncio.get_running_loop().time, Cluster.ask
    monkeypatch.setattr(Cluster, "ask", answer)
    stale_until = 0
    async with reader(world, until={A: 7}) as consumer:
        stale_until = now() + (0.9 if brokers == "all briefly" else 15)
        reading = asyncio.ensure_future(by_records(consumer))
        with suppress(Timeout):  # This puts a stale answer into the cache.
            await consumer.partitions("t", timeout_ms=300)
        await asyncio.sleep(20)
        await write_more(world)
        assert len(await reading) == 7


@pytest.mark.parametrize("policy", ["error", "latest"])
@simulated(3)
async def test_a_bound_of_zero_leaves_an_offset_outside_the_log_alone(world, policy):
    await prepare(world)
    async with Admin(world.bootstrap) as admin:
        await admin.delete_records({B: 4})
        await admin.alter_group_offsets("g", {C: 0, B: 2})
        before = (await admin.list_group_offsets("g"))[B]
        async with reader(world, group="g", until={C: 2, B: 0}, on_out_of_range=policy) as consumer:
            assert await by_records(consumer) == [(2, 0), (2, 1)]
        assert (await admin.list_group_offsets("g"))[B] == before
