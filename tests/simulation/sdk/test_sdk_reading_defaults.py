"""By default, a reader skips no record, sees no aborted one, and reads to the real end."""

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import run

from minikafka.runtime.clock import WallClock
from minikafka_client import (
    LATEST,
    Admin,
    ConfigError,
    Consumer,
    Producer,
    Service,
    Timeout,
    TopicPartition,
    TransactionAborted,
)

pytestmark = pytest.mark.usefixtures("quiet")

FIRST, SECOND = TopicPartition("t", 0), TopicPartition("t", 1)
on_three_brokers = simulated(3)


async def create(world):
    await world.create([1, 2, 3], [2, 3, 1])


async def write(world, *values, partition=0):
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", values, partition=partition)


async def values(consumer, timeout_ms=None):
    return [record.value async for record in consumer.records(timeout_ms)]


def in_seconds(seconds):
    return datetime.fromtimestamp(WallClock().now_ms() / 1000 + seconds, UTC)


@asynccontextmanager
async def open_transaction(world):
    """Write "before", "open" and "behind" to the first partition. Yield the open producer."""
    await create(world)
    await write(world, b"before")
    options = {"transactional_id": "other", "transaction_timeout_ms": 900_000}
    async with Producer(world.bootstrap, **options) as producer:
        await producer.begin_transaction()
        await producer.send("t", b"open", partition=0)
        await write(world, b"behind")
        yield producer


@pytest.mark.parametrize(
    ("options", "until_s", "is_live"),
    [
        ({"group": "g"}, None, False),
        ({"group": "g", "group_protocol": "consumer"}, None, False),
        ({"group": "g"}, 20, False),
        ({"until": "end"}, None, False),
        ({"until": {FIRST: 1}}, None, False),
        ({}, -1, False),
        ({}, None, True),
        ({"start": "latest"}, 20, True),
        ({"group": "g", "start": "latest"}, None, True),
        ({"group": "g", "auto_offset_reset": "latest"}, None, True),
    ],
)
@on_three_brokers
async def test_only_a_live_tail_skips_existing_records(world, options, until_s, is_live):
    await create(world)
    await write(world, b"history")
    await asyncio.sleep(2)
    if until_s is not None:
        options = {**options, "until": in_seconds(until_s)}
    async with Consumer(world.bootstrap, "t", **options) as consumer:
        await write(world, b"live")
        assert (await values(consumer, 10_000))[0] == (b"live" if is_live else b"history")


@pytest.mark.parametrize(("start", "rest"), [(None, [b"kept"]), ("latest", [])])
@on_three_brokers
async def test_a_reader_with_its_own_offset_continues_after_deleted_records(world, start, rest):
    await create(world)
    await write(world, b"read", b"deleted", b"kept")
    async with Admin(world.bootstrap) as admin, Consumer(world.bootstrap, start=start) as consumer:
        await admin.delete_records({FIRST: 2})
        consumer.assign({FIRST: 1})
        assert await values(consumer, 3000) == rest


@pytest.mark.parametrize(("start", "position"), [(None, 1), ("latest", 1), ("earliest", 0)])
@on_three_brokers
async def test_latest_in_assign_means_the_end_unless_start_is_given(world, start, position):
    await create(world)
    await write(world, b"history")
    async with Consumer(world.bootstrap, group="g", start=start) as consumer:
        consumer.assign({FIRST: LATEST})
        assert await consumer.position(FIRST) == position


@pytest.mark.parametrize("offset", [LATEST, -1001])
@simulated(1)
async def test_a_group_cannot_be_reset_to_a_negative_offset(world, offset):
    await world.create([1], [1])
    async with Admin(world.bootstrap) as admin:
        with pytest.raises(ConfigError, match="the offset for t-1 is negative"):
            await admin.alter_group_offsets("g", {FIRST: 0, SECOND: offset})
        assert await admin.list_group_offsets("g") == {}


@simulated(1)
async def test_a_time_without_a_match_cannot_be_committed(world):
    """The group would lose its offset, and then replay the partition instead of skipping it."""
    await world.create([1])
    async with (
        Consumer(world.bootstrap, group="g") as consumer,
        Producer(world.bootstrap, transactional_id="x") as producer,
    ):
        await consumer.commit({FIRST: 0})
        found = await consumer.offsets_for_times({FIRST: WallClock().now_ms()})
        offsets = {FIRST: found[FIRST].offset}
        with pytest.raises(ConfigError, match="the offset for t-0 is negative"):
            await consumer.commit(offsets)
        with pytest.raises(TransactionAborted, match="the offset for t-0 is negative"):
            async with producer.transaction() as transaction:
                await transaction.send_offsets(consumer, offsets)
        assert await consumer.committed([FIRST]) == {FIRST: 0}


@simulated(1)
async def test_malformed_arguments_of_send_offsets_fail_the_transaction(world):
    await world.create([1])
    async with (
        Consumer(world.bootstrap, group="g") as consumer,
        Producer(world.bootstrap, transactional_id="x") as producer,
    ):
        for arguments, reason in [
            ((consumer, [(FIRST, 1)]), "cannot commit a list"),
            ((consumer, {"t": 1}), "'t' is not a .topic, partition."),
            (([(FIRST, 1)], "g"), "needs a Consumer as its first argument, not a list"),
        ]:
            await producer.begin_transaction()
            await producer.send("t", b"output")
            with pytest.raises(ConfigError, match=reason):
                await producer.send_offsets(*arguments)
            with pytest.raises(TransactionAborted, match=reason):
                await producer.commit_transaction()
            await producer.abort_transaction()


@simulated(1)
async def test_a_malformed_offset_fails_its_transaction_even_if_the_error_is_caught(world):
    await world.create([1])
    async with (
        Consumer(world.bootstrap, group="g") as consumer,
        Producer(world.bootstrap, transactional_id="x") as producer,
    ):
        await producer.begin_transaction()
        await producer.send("t", b"output")
        with pytest.raises(ConfigError, match="None, not an int64"):
            await producer.send_offsets(consumer, {FIRST: None})
        with pytest.raises(TransactionAborted, match="None, not an int64"):
            await producer.commit_transaction()


@on_three_brokers
async def test_the_upgrade_step_keeps_a_group_from_replaying_a_partition(world):
    await create(world)
    await write(world, b"processed", b"unread")
    await write(world, b"history", partition=1)
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 1})
    await run(world, "groups reset-offsets g --topic t --to-current --execute")
    async with Consumer(world.bootstrap, "t", group="g", until="end") as consumer:
        assert await values(consumer) == [b"unread"]


@on_three_brokers
async def test_a_service_receives_no_aborted_record(world):
    def handle(record):
        seen.append(record.value)
        if record.value == b"behind":
            service.stop()

    async with open_transaction(world) as producer:
        await producer.abort_transaction()
    seen = []
    service = Service(handle, world.bootstrap, "t", group="g", order="partition", stop_signals=())
    await service.run()
    assert seen == [b"before", b"behind"]


@pytest.mark.parametrize("commits", [False, True])
@pytest.mark.parametrize("end", ["end", "group", "offsets", "time"])
@on_three_brokers
async def test_a_read_to_the_end_waits_for_an_open_transaction(world, end, commits):
    async with open_transaction(world) as producer, Consumer(world.bootstrap) as other:
        await asyncio.sleep(1)
        ends = {"offsets": await other.end_offsets([FIRST]), "time": in_seconds(0)}
        options = {"until": ends.get(end, "end"), "group": "g" if end == "group" else None}
        async with Consumer(world.bootstrap, "t", **options) as consumer:
            reading = asyncio.ensure_future(values(consumer))
            await asyncio.sleep(30)
            await write(world, b"late")
            await (producer.commit_transaction() if commits else producer.abort_transaction())
            assert await reading == [b"before", *[b"open"] * commits, b"behind"]


@pytest.mark.parametrize("fill", [False, True])
@on_three_brokers
async def test_a_blocked_read_raises_after_its_time_limit_and_can_continue(world, fill):
    async def read():
        while not consumer.stopped:
            seen.extend(each.value for each in await consumer.poll(fill=fill))

    seen, now = [], asyncio.get_running_loop().time
    async with (
        open_transaction(world) as producer,
        Consumer(world.bootstrap, "t", until="end", api_timeout_ms=5000) as consumer,
    ):
        for _ in range(2):
            began = now()
            with pytest.raises(Timeout, match="transaction has blocked t-0 at offset 1 for 5 s"):
                await read()
            assert (seen, consumer.stopped) == ([b"before"], False)
            assert 5 <= now() - began < 9
        await producer.abort_transaction()
        await read()
    assert seen == [b"before", b"behind"]


@on_three_brokers
async def test_a_read_that_is_busy_with_other_partitions_outlasts_a_transaction(world):
    async with open_transaction(world) as producer:
        for _ in range(30):
            await write(world, b"other", partition=1)
        options = {"until": "end", "api_timeout_ms": 5000, "partition_max_bytes": 1}
        async with Consumer(world.bootstrap, "t", **options) as consumer:
            seen = []
            async for record in consumer:
                seen.append(record.value)
                await asyncio.sleep(1)
                if len(seen) == 20:
                    await producer.abort_transaction()
    assert sorted(seen) == [b"before", b"behind", *[b"other"] * 30]


@pytest.mark.parametrize("fill", [False, True])
@on_three_brokers
async def test_a_transaction_that_ends_during_a_slow_handler_fails_no_read(world, fill):
    async with (
        open_transaction(world) as producer,
        Consumer(world.bootstrap, "t", until="end", api_timeout_ms=5000) as consumer,
    ):
        (record,) = await consumer.poll(timeout_ms=2000, fill=fill)
        assert record.value == b"before"
        await asyncio.sleep(20)
        await producer.abort_transaction()
        await asyncio.sleep(5)
        assert await values(consumer) == [b"behind"]


@on_three_brokers
async def test_a_read_that_never_waits_long_still_gives_up(world):
    async def poll_rarely():
        for _ in range(5):
            await consumer.poll(timeout_ms=0)
            await asyncio.sleep(3)

    options = {"until": "end", "api_timeout_ms": 5000}
    async with open_transaction(world), Consumer(world.bootstrap, "t", **options) as consumer:
        with pytest.raises(Timeout, match="transaction has blocked t-0 at offset 1"):
            await poll_rarely()


@on_three_brokers
async def test_time_in_a_pause_does_not_count_as_blocked(world):
    async with (
        open_transaction(world) as producer,
        Consumer(world.bootstrap, "t", until="end", api_timeout_ms=5000) as consumer,
    ):
        assert await values(consumer, 2000) == [b"before"]
        consumer.pause()
        await asyncio.sleep(30)
        await producer.abort_transaction()
        consumer.resume()
        assert await values(consumer) == [b"behind"]


@pytest.mark.parametrize("until_s", [None, 500])
@on_three_brokers
async def test_a_tail_warns_once_when_it_has_been_blocked_for_a_minute(world, logged, until_s):
    options = {"group": "g", "until": until_s and in_seconds(until_s)}
    warning = "an open transaction has blocked t-0 at offset 1 for 60 s"
    async with open_transaction(world), Consumer(world.bootstrap, "t", **options) as consumer:
        assert (await values(consumer, 55_000), logged.text.count(warning)) == ([b"before"], 0)
        assert (await values(consumer, 80_000), logged.text.count(warning)) == ([], 1)


@pytest.mark.parametrize("level", ["read_committed", "read_uncommitted"])
@on_three_brokers
async def test_ends_and_lags_include_the_records_behind_a_transaction(world, level):
    async with open_transaction(world), Consumer(world.bootstrap, isolation_level=level) as reader:
        await asyncio.sleep(1)
        time_ms = WallClock().now_ms()
        await write(world, b"new")
        assert await reader.end_offsets([FIRST]) == {FIRST: 4}
        assert (await reader.offsets_for_times({FIRST: time_ms}))[FIRST].offset == 3
        reader.assign({FIRST: 1})
        await asyncio.sleep(2)
        assert reader.lag() == reader.metrics()["records-lag-max"] == 3


@on_three_brokers
async def test_a_time_without_a_match_replays_nothing_behind_a_transaction(world):
    async with open_transaction(world) as producer, Consumer(world.bootstrap) as consumer:
        found = await consumer.offsets_for_times({FIRST: WallClock().now_ms() + 1000})
        consumer.assign({FIRST: found[FIRST].offset})
        await consumer.position(FIRST)
        await producer.commit_transaction()
        await write(world, b"new")
        assert await values(consumer, 3000) == [b"new"]


async def abort_behind_the_group(world):
    """Leave the group at offset 1, which only an aborted record and its marker follow."""
    await world.create([1])
    await write(world, b"processed")
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"aborted")
        await producer.abort_transaction()
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 1})


async def committed(world):
    async with Admin(world.bootstrap) as admin:
        return await admin.list_group_offsets("g")


@pytest.mark.parametrize("until", [None, "end"])
@simulated(1)
async def test_a_member_that_finds_only_aborted_records_leaves_no_lag(world, until):
    await abort_behind_the_group(world)
    async with Consumer(world.bootstrap, "t", group="g", until=until) as consumer:
        assert await values(consumer, 20_000) == []
    assert await committed(world) == {FIRST: 3}


@simulated(1)
async def test_a_service_that_finds_only_aborted_records_leaves_no_lag(world):
    await abort_behind_the_group(world)
    async with Service(asyncio.Queue().put, world.bootstrap, "t", group="g"):
        await asyncio.sleep(20)
    assert await committed(world) == {FIRST: 3}


@simulated(1)
async def test_passing_aborted_records_does_not_undo_an_explicit_rewind(world):
    await abort_behind_the_group(world)
    async with Consumer(world.bootstrap, "t", group="g", auto_commit_ms=60_000) as consumer:
        assert await values(consumer, 20_000) == []
        await consumer.commit({FIRST: 0})
    assert await committed(world) == {FIRST: 0}


@pytest.mark.parametrize("how", ["seek", "pause", "idle"])
@simulated(1)
async def test_passing_aborted_records_commits_no_unread_record(world, how):
    await abort_behind_the_group(world)
    async with Consumer(world.bootstrap, "t", group="g", auto_commit_ms=60_000) as consumer:
        assert await values(consumer, 20_000) == []
        if how == "pause":
            consumer.pause(FIRST)
        await write(world, b"unread")
        if how == "seek":
            consumer.seek(FIRST, 4)
        await asyncio.sleep(70)
    assert await committed(world) == {FIRST: 1 if how == "seek" else 3}


class Interrupt(BaseException):
    """Stands for Ctrl-C or a signal handler's SystemExit, which would end the test's loop."""


@pytest.mark.parametrize("interrupted", [b"first", b"second"])
@pytest.mark.parametrize("read", ["next_batch", "poll"])
@simulated(1)
async def test_an_interrupted_deserializer_leaves_its_batch_uncommitted(world, read, interrupted):
    def deserialize(value):
        if value == interrupted:
            raise Interrupt

    await abort_behind_the_group(world)
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", [b"first", b"second"])
    with pytest.raises(Interrupt):
        async with Consumer(world.bootstrap, "t", group="g", value_deserializer=deserialize) as c:
            await getattr(c, read)(timeout_ms=20_000)
    assert (await committed(world))[FIRST] <= 3


async def read_on(consumer, read, received):
    if read == "records":
        async for record in consumer.records(timeout_ms=20_000):
            received.append(record.offset)
    else:
        while records := await getattr(consumer, read)(timeout_ms=20_000):
            received += [record.offset for record in records]


@pytest.mark.parametrize("read", ["next_batch", "poll", "records"])
@simulated(1)
async def test_a_program_that_catches_the_interrupt_commits_and_skips_nothing(world, read):
    interrupts, received = [Interrupt()], []

    def deserialize(value):
        if value == b"second" and interrupts:
            raise interrupts.pop()

    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", [b"first", b"second", b"third"])
    async with Consumer(world.bootstrap, "t", group="g", value_deserializer=deserialize) as c:
        with pytest.raises(Interrupt):
            await read_on(c, read, received)
        await c.commit()
        assert await committed(world) == {FIRST: len(received)}
        await read_on(c, read, received)
    assert received == [0, 1, 2]
