"""A read up to a time returns the late records of its range, or says where it has stopped."""

import asyncio
from datetime import UTC, datetime

import pytest
from simulation.tools.exports import consume, on_one_broker
from simulation.tools.test_moving_replicas import run

from minikafka.cli.commands.consume import time_range
from minikafka.console.arguments import Arguments
from minikafka.console.options import ConsoleOptions
from minikafka.console.views import records
from minikafka.console.watching.session import History, Session
from minikafka_client import Consumer, Producer

pytestmark = pytest.mark.usefixtures("quiet")

START_MS = 1_700_000_000_000
END = f"-o e@{START_MS + 20}"
RANGE = f"-o s@{START_MS + 10} {END}"


async def write(world, *batches, size_bytes=0, partitions=1):
    """Write batches of numbers to the first partition. Each number is its record's time."""
    await world.create(*[[world.nodes[0].settings.node_id]] * partitions)
    async with Producer(world.bootstrap, linger_ms=1000) as producer:
        for batch in batches:
            for number in batch:
                value = b"%-*d" % (size_bytes, number)
                producer.post("t", value, partition=0, timestamp_ms=START_MS + number)
            await producer.flush()


@pytest.mark.parametrize(
    ("line", "numbers"),
    [
        (RANGE, [10, 19, 11, 12]),
        (f"{RANGE} -c 3", [10, 19, 11]),
        (END, [1, 10, 9, 19, 11, 2, 12]),
        (f"{END} -f %s\\n", [1, 10, 9, 19, 11, 2, 12]),
    ],
)
@on_one_broker
async def test_only_the_range_is_printed(world, reader, capfd, line, numbers):
    await write(world, [1], [25], [10, 20, 9, 19], [30], [11, 2], [12])
    assert (await consume(world, line), reader.numbers) == (0, numbers)
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize("size_bytes", [0, 100, 10_000])
@on_one_broker
async def test_a_batchs_first_time_does_not_stand_for_the_others(world, reader, size_bytes):
    await write(world, [10, 11], [12, 13, 9], [20, 21], [25, 26, 14], size_bytes=size_bytes)
    assert (await consume(world, RANGE), reader.numbers) == (0, [10, 11, 12, 13, 14])


@on_one_broker
async def test_the_brokers_times_replace_those_of_the_producer(world, reader):
    await write(world, [10])
    await run(world, "configs alter topic t --set message.timestamp.type=LogAppendTime")
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"11", timestamp_ms=4_000_000_000_000)
    assert (await consume(world, "-o s@2020-01-01 -o e@2090-01-01"), reader.numbers) == (
        0,
        [10, 11],
    )


@pytest.mark.parametrize(("partitions", "left"), [(1, None), (2, 7), (50, 4)])
@on_one_broker
async def test_the_partitions_share_the_look_ahead(
    world, reader, capfd, monkeypatch, partitions, left
):
    monkeypatch.setattr(time_range, "_STRETCH_BYTES", 12_000)
    monkeypatch.setattr(time_range, "_LEAST_STRETCH_BYTES", 3_000)
    await write(world, [10], *[[30]] * 8, [11], size_bytes=1000, partitions=partitions)
    assert (await consume(world, RANGE), reader.numbers) == (0, [10] if left else [10, 11])
    if left:
        warning = capfd.readouterr().err
        assert f"t-0 (offsets {left} to 9)," in warning
        assert warning.endswith("repeat it with --scan-all\n")
        assert (await consume(world, f"{RANGE} --scan-all"), reader.numbers) == (0, [10, 10, 11])
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(("line", "older"), [(RANGE, []), (END, [1] * 5)])
@on_one_broker
async def test_a_match_ends_a_stretch_and_older_batches_do_not_extend_it(
    world, reader, monkeypatch, line, older
):
    monkeypatch.setattr(time_range, "_STRETCH_BYTES", 3_000)
    monkeypatch.setattr(time_range, "_LEAST_STRETCH_BYTES", 0)
    await write(world, [30], [30], [10], [30], [30], *[[1]] * 5, [11], size_bytes=1000)
    assert (await consume(world, line), reader.numbers) == (0, [10, *older, 11])


@pytest.mark.parametrize(
    ("first", "flag", "numbers"),
    [([10, 30], "", [10]), ([10, 30], "--scan-all", [10, 11]), ([10, 12], "", [10, 12, 11])],
)
@on_one_broker
async def test_an_open_transaction_ends_only_the_look_ahead(
    world, reader, capfd, first, flag, numbers
):
    await write(world, first)
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"11", timestamp_ms=START_MS + 11)
        export = asyncio.ensure_future(consume(world, f"{RANGE} {flag}"))
        await asyncio.wait([export], timeout=20)
        await producer.commit_transaction()
    assert (await export, reader.numbers) == (0, numbers)
    assert ("t-0 (offsets 2 to 2)" in capfd.readouterr().err) == (11 not in numbers)


@pytest.mark.parametrize("group", ["-g g", "-o stored -X group.id=g"])
@on_one_broker
async def test_a_group_stops_at_the_first_later_record(world, reader, capfd, group):
    await write(world, [10, 21, 11, 22])
    assert (await consume(world, f"{group} {END}"), reader.numbers) == (0, [10])
    assert (await consume(world, f"{group} -e"), reader.numbers) == (0, [10, 21, 11, 22])
    assert capfd.readouterr().err == ""


@on_one_broker
async def test_a_numeric_start_stops_there_too_and_says_so(world, reader, capfd):
    await write(world, [10, 21, 11, 22])
    assert (await consume(world, f"-o 0 {END}"), reader.numbers) == (0, [10])
    assert "t-0 (offsets 1 to 3)" in capfd.readouterr().err
    assert await consume(world, f"-o 1 -o e@{START_MS + 30}") == 0
    assert (reader.numbers, capfd.readouterr().err) == ([10, 21, 11, 22], "")


@pytest.mark.parametrize(
    ("group", "end", "count"), [(None, 20, 1), ("g", 20, 0), (None, 30, 0)], ids=str
)
@on_one_broker
async def test_the_sdk_logs_an_early_stop_once(world, caplog, group, end, count):
    await write(world, [10, 21, 11])
    until = datetime.fromtimestamp((START_MS + end) / 1000, UTC)
    caplog.set_level("WARNING", "minikafka_client")
    async with Consumer(world.bootstrap, "t", group=group, until=until) as consumer:
        assert len([each async for each in consumer]) == (1 if end == 20 else 3)
        assert await consumer.poll() == []
    assert caplog.text.count("(t-0 at offset 1 of 3), so it omits any late records") == count


@on_one_broker
async def test_the_console_says_what_a_backward_search_leaves(world):
    async def search(**query):
        page = await records.page(session, Arguments({"name": "t", "search": "1", **query}))
        return len(page["records"]), page["note"]

    await write(world, [10], [30], [30], [30], [11])
    session = Session(ConsoleOptions(world.bootstrap), History())
    try:
        count, note = await search(time=START_MS + 20)
        assert (count, "(t-0 from offset 1)" in note, "clear the time" in note) == (1, True, True)
        assert await search() == await search(time=START_MS + 40) == (2, "")
        assert await search(time=START_MS, order="oldest") == (2, "")
    finally:
        await session.close()
