"""Tests how a node and the doctor report `minikafka.emulate.kafka` and weaker flushing."""

import asyncio
import logging
import re

import pytest
from harness.project_files import ROOT
from simulation.replication.test_documented_losses import EMULATE, restart_with
from simulation.sdk_world import simulated
from simulation.tools.test_moving_replicas import run

from minikafka.doctor import examine_cluster
from minikafka.server.settings.safeguards import EMULATED_DEFAULTS, PAGE, SAFEGUARDS
from minikafka_client import Admin, ConfigSource, NewTopic, ResourceType

COUNT = "log.flush.interval.messages"
NEVER = str(2**63 - 1)


def logged(caplog):
    return [each.getMessage() for each in caplog.records if each.name == "minikafka.settings"]


async def notes_of(world):
    async with Admin(world.bootstrap) as admin:
        report = await examine_cluster(admin)
    assert not report.findings
    return [each for each in report.notes if each.code in ("emulates-kafka", "weak-flushing")]


def test_the_page_lists_every_safeguard():
    keys = re.findall(r"(?m)^\| `([a-z.]+)` \|", (ROOT / PAGE).read_text(encoding="utf-8"))
    assert keys == [each.key for each in SAFEGUARDS]
    assert EMULATED_DEFAULTS.keys() <= set(keys)


@pytest.mark.parametrize(
    ("settings", "count", "message", "code"),
    [
        ({}, "1", None, None),
        ({"log.flush.interval.ms": "1000"}, "1", None, None),
        ({COUNT: "100"}, "100", f"{COUNT} is 100, so a power failure can lose", "weak-flushing"),
        (EMULATE, NEVER, "defaults, with which a power failure can lose", "emulates-kafka"),
        (EMULATE | {COUNT: "1"}, "1", "defaults, with which even a planned", "emulates-kafka"),
    ],
)
@simulated(1)
async def test_a_nodes_settings_are_described_logged_and_noted(
    world, caplog, settings, count, message, code
):
    caplog.set_level(logging.INFO, "minikafka.settings")
    await restart_with(world, settings)
    await world.create([1])
    source = ConfigSource.STATIC_BROKER_CONFIG if COUNT in settings else ConfigSource.DEFAULT_CONFIG
    async with Admin(world.bootstrap) as admin:
        of_broker = (await admin.describe_configs(ResourceType.BROKER, 1))[COUNT]
        of_topic = (await admin.describe_configs(ResourceType.TOPIC, "t"))["flush.messages"]
    assert (
        (of_broker.value, of_broker.source) == (of_topic.value, of_topic.source) == (count, source)
    )
    assert [message in each for each in logged(caplog)] == [True] * bool(message)
    assert [each.code for each in await notes_of(world)] == [code] * bool(code)


@pytest.mark.parametrize("count", ["01", "+1", " 1"])
@simulated(1)
async def test_another_spelling_of_one_is_neither_logged_nor_noted(world, caplog, count):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("orders", configs={"flush.messages": count}))
        await admin.alter_configs(ResourceType.BROKER, "", {COUNT: count})
    await restart_with(world, {})
    assert (logged(caplog), await notes_of(world)) == ([], [])


@simulated(1)
async def test_stored_counts_are_logged_at_the_next_start_and_noted_until_they_go(world, caplog):
    async with Admin(world.bootstrap) as admin:
        for name, count in (("clicks", "1000"), ("orders", "1")):
            await admin.create_topic(NewTopic(name, configs={"flush.messages": count}))
    await run(world, f"configs alter broker --set {COUNT}=5")
    await restart_with(world, {})
    of_broker, of_topics = logged(caplog)
    assert of_broker.startswith(f"{COUNT} is 5")
    assert of_topics.endswith("acknowledged records: clicks")
    await run(world, f"configs alter broker --set {COUNT}=1")
    await asyncio.sleep(1)
    (note,) = await notes_of(world)
    assert note.subjects == ("clicks",)
    await run(world, re.search("`minikafka (.*)`", note.remedy)[1])
    await asyncio.sleep(1)
    assert not await notes_of(world)
