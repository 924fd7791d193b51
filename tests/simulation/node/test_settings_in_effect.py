"""Every dynamic broker setting reaches the object that uses it.

That is checked for a value from the properties file, after AlterConfigs, and after a restart. A new
dynamic setting needs an entry in `NON_DEFAULT_VALUES` and in `effective_values`, or in
`TESTED_ELSEWHERE`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from harness.waiting import eventually

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.ssl import SslSettings
from minikafka.server.settings.topic import TopicSettings
from minikafka.sim.loop import simulation
from minikafka.sim.node import BrokerNode
from minikafka_client import Admin, NewTopic
from minikafka_client.admin.types import ResourceType

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from minikafka.server.node.broker import Broker

    Check = Callable[[BrokerNode], Coroutine[Any, Any, None]]

NON_DEFAULT_VALUES = {
    "compression.gzip.level": "5",
    "compression.lz4.level": "5",
    "compression.type": "gzip",
    "compression.zstd.level": "5",
    "follower.replication.throttled.rate": "1001",
    "leader.replication.throttled.rate": "1002",
    "log.cleaner.backoff.ms": "1003",
    "log.cleaner.dedupe.buffer.size": "2097153",
    "log.cleaner.delete.retention.ms": "1004",
    "log.cleaner.io.buffer.load.factor": "0.8",
    "log.cleaner.io.max.bytes.per.second": "1005.0",
    "log.cleaner.max.compaction.lag.ms": "1006",
    "log.cleaner.min.cleanable.ratio": "0.4",
    "log.cleaner.min.compaction.lag.ms": "1000",
    "log.cleanup.policy": "compact",
    "log.flush.interval.messages": "1007",
    "log.flush.interval.ms": "1008",
    "log.index.interval.bytes": "1009",
    "log.index.size.max.bytes": "1010",
    "log.message.timestamp.after.max.ms": "1011",
    "log.message.timestamp.before.max.ms": "1012",
    "log.message.timestamp.type": "LogAppendTime",
    "log.preallocate": "true",
    "log.retention.bytes": "1013",
    "log.retention.ms": "1014",
    "log.roll.jitter.ms": "1",
    "log.roll.ms": "1015",
    "log.segment.bytes": "1048577",
    "log.segment.delete.delay.ms": "1016",
    "max.connection.creation.rate": "1017",
    "max.connections": "1018",
    "max.connections.per.ip": "1019",
    "max.connections.per.ip.overrides": "10.9.9.9:3",
    "max.decompressed.message.bytes": "1022",
    "message.max.bytes": "1020",
    "min.insync.replicas": "2",
    "num.replica.fetchers": "2",
    "producer.id.expiration.ms": "1021",
    "unclean.leader.election.enable": "true",
}

#: These settings are per broker, are looked up at each use, are read only at startup, or are hidden
#: from DescribeConfigs.
TESTED_ELSEWHERE = {
    "config.providers",
    "cordoned.log.dirs",
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.topic.name.prefix",
    *(f"group.{kind}.assignment.interval.ms" for kind in ("consumer", "share", "streams")),
    "listener.security.protocol.map",
    "listeners",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.mechanism.inter.broker.protocol",
    *(key for key, declared in SslSettings.declarations.items() if declared.dynamic),
    "transaction.partition.verification.enable",
}


def effective_values(broker: Broker) -> dict[str, str | None]:
    """Return the values of the tested settings as found in the objects that use them."""
    server = broker._server
    assert server is not None
    assert server._services is not None
    replicas = server._services.replicas
    log, cleaner = replicas.partition("topic", 0).log, server._logs._cleaner
    assert cleaner is not None
    assert replicas.log_manager.producer_expiration_ms == log.producers.expiration_ms
    found: dict[str, Any] = {
        "follower.replication.throttled.rate": replicas.fetcher_manager.quota.limit,
        "leader.replication.throttled.rate": replicas.follower_fetches._quota.limit,
        "num.replica.fetchers": replicas.fetcher_manager._fetcher_count,
        "producer.id.expiration.ms": log.producers.expiration_ms,
    }
    for key in NON_DEFAULT_VALUES:
        attribute = key.replace(".", "_")
        if key.startswith("max.connection"):
            found[key] = getattr(server.listeners._server.limits, attribute)
        elif key.startswith("log.cleaner."):
            found[key] = getattr(cleaner.settings, attribute)
    texts = {key: BrokerSettings.declarations[key].text(value) for key, value in found.items()}
    for declared in TopicSettings.declarations.values():
        if declared.synonyms and declared.synonyms[0] in NON_DEFAULT_VALUES:
            texts[declared.synonyms[0]] = declared.text(getattr(log.settings, declared.attribute))
    return texts


def test_every_dynamic_setting_is_covered() -> None:
    dynamic = {k for k, s in BrokerSettings.declarations.items() if s.dynamic and s.acted_upon}
    assert dynamic == NON_DEFAULT_VALUES.keys() | TESTED_ELSEWHERE


def in_simulation(settings: dict[str, str], check: Check) -> None:
    with simulation(1) as loop:
        node = BrokerNode(loop, "broker", settings)
        node.start()
        loop.run_until_complete(loop.machine("admin").start(lambda: check(node)))


async def described(admin: Admin) -> dict[str, str | None]:
    configs = await admin.describe_configs(ResourceType.BROKER, "1", keys=NON_DEFAULT_VALUES)
    return {name: entry.value for name, entry in configs.items()}


async def ready(node: BrokerNode) -> Broker:
    await eventually(lambda: node.broker is not None and node.broker.addresses, interval_s=0.1)
    assert node.broker is not None
    return node.broker


def test_settings_from_the_file_take_effect() -> None:
    async def check(node: BrokerNode) -> None:
        await ready(node)
        async with Admin(node.address) as admin:
            await admin.create_topic(NewTopic("topic"))
            assert await described(admin) == NON_DEFAULT_VALUES
            assert effective_values(await ready(node)) == NON_DEFAULT_VALUES

    in_simulation(NON_DEFAULT_VALUES, check)


@pytest.mark.parametrize("resource", ["", "1"])
def test_altered_settings_take_effect_and_survive_a_restart(resource: str) -> None:
    altered = dict(NON_DEFAULT_VALUES)
    # With eligible leader replicas, this setting can only be set cluster-wide (KIP-966).
    min_isr = altered.pop("min.insync.replicas")

    async def check(node: BrokerNode) -> None:
        await ready(node)
        async with Admin(node.address) as admin:
            await admin.create_topic(NewTopic("topic"))
            before = effective_values(await ready(node))
            assert not before.items() & NON_DEFAULT_VALUES.items()
            await admin.alter_configs(ResourceType.BROKER, "", {"min.insync.replicas": min_isr})
            await admin.alter_configs(ResourceType.BROKER, resource, altered)
            assert await described(admin) == NON_DEFAULT_VALUES
            assert effective_values(await ready(node)) == NON_DEFAULT_VALUES
        node.crash(power=False)
        node.start()
        async with Admin(node.address) as admin:
            assert await described(admin) == NON_DEFAULT_VALUES
            assert effective_values(await ready(node)) == NON_DEFAULT_VALUES
            await admin.alter_configs(ResourceType.BROKER, resource, dict.fromkeys(altered))
            assert effective_values(await ready(node)) == {**before, "min.insync.replicas": min_isr}

    in_simulation({}, check)
