"""Tests the console's verdict on a group whose lag ends in an open transaction."""

import asyncio
from itertools import groupby

import pytest
from simulation.sdk_world import simulated
from simulation.tools.test_console_reading import console, create

from minikafka.console.arguments import Arguments
from minikafka.console.views import groups
from minikafka_client import Admin, Consumer, Producer


async def watch(session, seconds):
    """Return the titles that the group's page shows, without consecutive repetitions."""
    titles = []
    for _ in range(seconds):
        await asyncio.sleep(1)
        view = await groups.single(session, Arguments({"id": "g"}))
        titles += [each["title"] for each in view["causes"]] or [view["verdict"][1]]
    return [title for title, _ in groupby(titles)]


@pytest.mark.parametrize(("end", "title"), [("abort", "keeping up"), ("commit", "no progress")])
@simulated(1)
async def test_the_log_is_read_again_when_an_open_transaction_ends(world, end, title):
    await create(world, "t", 1)
    async with Producer(world.bootstrap, transactional_id="p") as producer:
        for finish in (producer.commit_transaction, producer.abort_transaction, producer.flush):
            await producer.begin_transaction()
            await producer.send("t", b"v")
            await finish()
        async with Admin(world.bootstrap) as admin:
            await admin.alter_group_offsets("g", {("t", 0): 1})
        options = {"group": "g", "group_protocol": "consumer", "auto_commit_ms": None}
        async with Consumer(world.bootstrap, "t", **options), console(world) as session:
            await asyncio.sleep(5)
            assert await watch(session, 20) == ["measuring", "open transaction"]
            await getattr(producer, f"{end}_transaction")()
            await asyncio.sleep(5)
            assert (await watch(session, 20))[-1] == title


@simulated(1)
async def test_a_quiet_topic_does_not_make_a_consumer_look_stuck(world):
    await create(world, "t", 2)
    options = {"group_protocol": "consumer", "auto_commit_ms": None, "start": "latest"}
    async with Producer(world.bootstrap) as producer:
        for number in range(2):
            await producer.send_many("t", [b"old"] * 500, partition=number)
        async with Consumer(world.bootstrap, "t", group="g", **options) as member:
            await asyncio.sleep(5)
            await member.commit({("t", 0): 500})
            async with console(world) as session:
                assert await watch(session, 90) == ["no committed offset"]
                await producer.send("t", b"new", partition=1)
                assert "no progress" in await watch(session, 15)


@simulated(1)
async def test_a_consumer_that_reads_its_partitions_in_turn_is_not_stuck(world):
    await create(world, "t", 2)
    async with Producer(world.bootstrap) as producer, Admin(world.bootstrap) as admin:
        for number in range(2):
            await producer.send_many("t", [b"v"] * 400, partition=number)
        await admin.alter_group_offsets("g", {("t", 0): 0, ("t", 1): 0})
    options = {"group": "g", "group_protocol": "consumer", "auto_commit_ms": None}
    async with Consumer(world.bootstrap, "t", **options) as member, console(world) as session:
        await asyncio.sleep(5)
        titles = set()
        for number in range(2):
            for offset in range(50, 401, 50):
                titles.update(await watch(session, 5))
                await member.commit({("t", number): offset})
    assert {"busy elsewhere", "catching up"} <= titles
    assert "no progress" not in titles
