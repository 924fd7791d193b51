"""The doctor reports dead-letter topics that the brokers cannot write to, and its remedies work."""

import asyncio
import re
import shlex
from pathlib import Path

from harness.brokers.broker import RunningBroker
from harness.tools.commands import Commands
from harness.tools.examinations import examine, until_found
from harness.waiting import eventually

from minikafka_client import Admin, NewTopic, ResourceType

NAME = "errors.deadletterqueue.topic.name"
ENABLE = "errors.deadletterqueue.group.enable"
LOCK = "share.record.lock.duration.ms"
REASONS = {
    "dlq.a b": "has an invalid name",
    "dead": 'does not begin with "dlq."',
    "dlq.closed": "does not allow dead letters",
    "dlq.compacted": "is compacted",
    "dlq.missing": "does not exist",
    "dlq.small": "accepts at most 200 bytes",
}


async def set_up(bootstrap: str) -> dict[str, tuple[str, str]]:
    """Give a group to each kind of topic, and return the problem and the remedy by topic."""
    async with Admin(bootstrap) as admin:
        prefix = f"{NAME}.prefix"  # A group can name only a topic that is usable or missing.
        await admin.alter_configs(ResourceType.BROKER, "", {prefix: "d"})
        for name in (*REASONS, "dlq.right"):
            await admin.alter_configs(ResourceType.GROUP, f"of {name}", {NAME: name})
        await admin.alter_configs(ResourceType.BROKER, "", {prefix: "dlq."})
        for name, configs in {
            "dlq.closed": {},
            "dlq.compacted": {ENABLE: "true", "cleanup.policy": "compact"},
            "dlq.right": {ENABLE: "true", "max.message.bytes": "1000"},
            "dlq.small": {ENABLE: "true", "max.message.bytes": "200"},
        }.items():
            await admin.create_topic(NewTopic(name, configs=configs))
    report = await eventually(lambda: examine(bootstrap), lambda r: len(r.findings) >= len(REASONS))
    return {each.subjects[0]: (each.problem, each.remedy) for each in report.findings}


async def name_an_invalid_topic(bootstrap: str) -> None:
    async with Admin(bootstrap) as admin:
        await admin.alter_configs(ResourceType.GROUP, "of dlq.a b", {NAME: "dlq.a b"})


async def alter_another_config(bootstrap: str) -> None:
    async with Admin(bootstrap) as admin:
        await admin.alter_configs(ResourceType.GROUP, "of dlq.a b", {LOCK: "20000"})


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
    # Only a node that emulates Kafka stores an invalid name.
    with RunningBroker(tmp_path, {"minikafka.emulate.kafka": "true"}) as broker:
        asyncio.run(name_an_invalid_topic(broker.bootstrap))
    with RunningBroker(tmp_path, {}) as broker:
        asyncio.run(alter_another_config(broker.bootstrap))  # The stored name does not block it.
        found = asyncio.run(set_up(broker.bootstrap))
        assert found.keys() == REASONS.keys()
        for topic, (problem, remedy) in found.items():
            assert REASONS[topic] in problem
            assert f"group of {topic}" in problem
            follow(remedy, broker.bootstrap)
        follow(asyncio.run(lower_the_feature(broker.bootstrap)), broker.bootstrap)
        asyncio.run(until_found(lambda: examine(broker.bootstrap)))


def corrected_problem(bootstrap: str, code: str) -> str:
    """Wait for a finding, check that its remedy makes it disappear, and return its problem."""
    [finding] = asyncio.run(until_found(lambda: examine(bootstrap), code)).findings
    follow(finding.remedy, bootstrap)
    asyncio.run(until_found(lambda: examine(bootstrap)))
    return finding.problem


def test_the_defaults_of_an_automatically_created_topic_are_checked(tmp_path: Path) -> None:
    settings = {
        "errors.deadletterqueue.auto.create.topics.enable": "true",
        "log.cleanup.policy": "compact",
    }
    with RunningBroker(tmp_path, settings) as broker:
        follow(f"`minikafka configs alter group workers --set {NAME}=dlq.jobs`", broker.bootstrap)
        assert "is compacted" in corrected_problem(broker.bootstrap, "dead-letter-topic")


def test_an_acl_for_readers_that_locks_out_the_broker_is_reported(tmp_path: Path) -> None:
    settings = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    with RunningBroker(tmp_path, settings) as broker:
        follow(
            f"`minikafka topics create dlq.jobs -c {ENABLE}=true` "
            f"`minikafka configs alter group workers --set {NAME}=dlq.jobs` "
            "`minikafka acls add --allow-principal User:* --operation Read --topic dlq. "
            "--resource-pattern-type prefixed`",
            broker.bootstrap,
        )
        problem = corrected_problem(broker.bootstrap, "dead-letter-acl")
        assert "do not allow User:ANONYMOUS to write" in problem
