"""Checks each setting's `acted_upon` flag against the source code that reads the settings.

If a test here fails, add `acted_upon=False` to the declaration or remove it. Then run `python -m
minikafka.settings > docs/reference/configuration.md`.
"""

import re
from pathlib import Path

import pytest

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import Declared
from minikafka.server.settings.resources import group_settings, limits
from minikafka.server.settings.topic import TopicSettings

PACKAGE = Path(__file__).parents[3] / "minikafka"

#: Keys that only the `settings` package reads, and that take effect through another value.
THROUGH_OTHERS = {
    "broker.id",  # node.id
    "process.roles",  # is_broker, is_controller
    "controller.listener.names",  # broker_listeners, controller_listeners
    "listener.security.protocol.map",  # Listener.security_protocol
    "security.inter.broker.protocol",  # inter.broker.listener.name
    "log.dir",  # log.dirs
    "queued.max.request.bytes",  # memory_budgets
    "metadata.log.segment.bytes",  # TopicSettings.for_metadata_log
    "metadata.log.segment.ms",
    "group.share.record.lock.duration.ms",  # DeliveryConfig
    "group.share.delivery.count.limit",
    "group.share.partition.max.record.locks",
    "minikafka.trust.compressed.batches",  # TopicSettings.trusts_compressed
    "minikafka.uvloop.enable",
    "minikafka.log.format",
    "minikafka.log.level",
}

#: The modules that receive updated settings from `DynamicBrokerConfig.follow`
RECONFIGURED = {
    "server/network/listeners.py",
    "server/node/server.py",
    "server/security/node.py",
    "server/security/sasl/node.py",
    "server/security/unused.py",
    "server/replication/storage/alter_log_dirs.py",
    "server/replication/follower/fetcher_manager.py",
    "server/replication/leader/follower_fetches.py",
    "server/replication/storage/log_cleaner.py",
    "server/replication/storage/log_manager.py",
    "server/replication/replica_manager.py",
}

#: The modules that may read the startup value of a dynamic key, because changes do not matter.
STARTED_WITH = {
    ("doctor/for_kafka/security.py", "listeners"),  # it receives the effective settings
    ("doctor/observing/certificates.py", "listeners"),  # it applies the stored configs first
    ("doctor/observing/metrics.py", "listeners"),  # to find the metrics port
    ("server/api/discovery/endpoints.py", "listeners"),  # the ports of the controllers
    ("server/metrics/endpoint.py", "listeners"),  # its port stays where it is
    (
        "server/raft_runtime/batches.py",
        "producer_id_expiration_ms",
    ),  # the metadata log has no producers
    ("server/node/provisioning.py", "listeners"),  # users are created only at startup
    ("testing/node/security.py", "listeners"),  # those that the test kit has configured
}


def keys_read_outside() -> set[str]:
    """Return the attribute names of keys that code outside `settings` and the tools reads."""
    read: set[str] = set()
    for path in PACKAGE.rglob("*.py"):
        # The CLI has client settings with the same names, and the tools also explain Kafka's.
        tools = {"cli", "console", "operations"}
        if not {"settings", *tools}.intersection(path.relative_to(PACKAGE).parts):
            source = path.read_text(encoding="utf-8")
            read.update(re.findall(r"settings\.(\w+)", source))
            read.update(key.replace(".", "_") for key in re.findall(r'"([a-z0-9.]+)"', source))
    return read


def test_dynamic_keys_are_read_only_by_modules_that_receive_changes() -> None:
    """Any other module would keep using the value from startup."""
    of_topics = {TopicSettings.declarations[key].synonyms for key in acted_upon(TopicSettings)}
    dynamic = {
        s.attribute
        for s in BrokerSettings.declarations.values()
        if s.dynamic and s.acted_upon and (s.key,) not in of_topics
    }
    read = {
        (str(path.relative_to(PACKAGE)), key)
        for path in PACKAGE.rglob("*.py")
        if not {"settings", "cli"}.intersection(path.relative_to(PACKAGE).parts)
        for key in re.findall(r"(?<!kafka\.)settings\.(\w+)", path.read_text(encoding="utf-8"))
        if key in dynamic
    }
    assert {found for found in read if found[0] not in RECONFIGURED} == STARTED_WITH


def acted_upon(declarations: type[Declared]) -> set[str]:
    return {key for key, s in declarations.declarations.items() if s.acted_upon}


def test_topic_keys_are_marked_as_used_if_the_code_reads_them() -> None:
    read = keys_read_outside()
    keys = {key for key, s in TopicSettings.declarations.items() if s.attribute in read}
    assert acted_upon(TopicSettings) == keys | {"internal.segment.bytes"}  # It sets segment_bytes.


def test_broker_keys_are_marked_as_used_if_the_code_reads_them() -> None:
    read = keys_read_outside()
    keys = {key for key, s in BrokerSettings.declarations.items() if s.attribute in read}
    # A broker key is also used if it supplies the default of a topic key that is used.
    declared = BrokerSettings.declarations
    for topic_key in acted_upon(TopicSettings):
        for default in TopicSettings.declarations[topic_key].synonyms:
            keys |= {default, *declared[default].synonyms}
    # The same applies to the defaults of group configs, and to the limits that validate them.
    for group_key in group_settings():
        keys.update(filter(None, limits(group_key)))
        if group_key.replace(".", "_") in read and f"group.{group_key}" in declared:
            keys.add(f"group.{group_key}")
    keys |= THROUGH_OTHERS
    assert acted_upon(BrokerSettings) == keys


@pytest.mark.parametrize("bundle", [BrokerSettings, TopicSettings])
def test_every_attribute_is_named_after_its_key(bundle: type[Declared]) -> None:
    for key, declared in bundle.declarations.items():
        assert declared.attribute == key.replace(".", "_")
