"""The doctor reports dead-letter topics that the brokers cannot write to, and its remedies work."""

import asyncio
import re
import shlex
from pathlib import Path

from harness.broker import RunningBroker
from harness.commands import Commands
from harness.examinations import examine, until_found
from harness.waiting import eventually

from minikafka_client import Admin, NewTopic, ResourceType

NAME = "errors.deadletterqueue.topic.name"
ENABLE = "errors.deadletterqueue.group.enable"
REASONS = {
    "dlq.a b": "has an invalid name",
    "dead": 'does not begin with "dlq."',
    "dlq.closed": "does not allow dead letters",
    "dlq.compacted": "is compacted",
    "dlq.missing": "does not exist",
}


async def set_up(bootstrap: str) -> dict[str, tuple[str, str]]:
    """Give a group to each kind of topic, and return the problem and the remedy by topic."""
    async with Admin(bootstrap) as admin:
        for name, configs in {
            "dead": {ENABLE: "true"},
            "dlq.closed": {},
            "dlq.compacted": {ENABLE: "true", "cleanup.policy": "compact"},
            "dlq.right": {ENABLE: "true"},
        }.items():
            await admin.create_topic(NewTopic(name, configs=configs))
        for name in (*REASONS, "dlq.right"):
            await admin.alter_configs(ResourceType.GROUP, f"of {name}", {NAME: name})
    report = await eventually(lambda: examine(bootstrap), lambda r: len(r.findings) >= len(REASONS))
    return {each.subjects[0]: (each.problem, each.remedy) for each in report.findings}


async def lower_the_feature(bootstrap: str) -> str:
    async with Admin(bootstrap) as admin:
        for name in ("dead", "dlq.a b"):
            await admin.alter_configs(ResourceType.GROUP, f"of {name}", {NAME: ""})
        await until_found(lambda: examine(bootstrap))
        await admin.update_features({"share.version": 1}, downgrade=True)
    return (await until_found(lambda: examine(bootstrap), "dead-letters-off")).findings[0].remedy


def follow(remedy: str, bootstrap: str) -> None:
    for line in re.findall(r"`minikafka (.*?)`", remedy):
        Commands(bootstrap).answering("y", *shlex.split(line))


def test_each_mistake_is_reported_with_a_remedy_that_works(tmp_path: Path) -> None:
    with RunningBroker(tmp_path, {}) as broker:
        found = asyncio.run(set_up(broker.bootstrap))
        assert found.keys() == REASONS.keys()
        for topic, (problem, remedy) in found.items():
            assert REASONS[topic] in problem
            assert f"group of {topic}" in problem
            follow(remedy, broker.bootstrap)
        follow(asyncio.run(lower_the_feature(broker.bootstrap)), broker.bootstrap)
        asyncio.run(until_found(lambda: examine(broker.bootstrap)))
