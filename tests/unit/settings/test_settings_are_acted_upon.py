"""The documentation says which settings minikafka acts upon: here the sources are asked.

A test that fails here wants `acted_upon=False` added to a declaration, or taken away from it, and
`python -m minikafka.settings > docs/configuration.md`.
"""

import re
from pathlib import Path

import pytest

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import Declared
from minikafka.server.settings.resources import group_settings, limits
from minikafka.server.settings.topic import TopicSettings

PACKAGE = Path(__file__).parents[3] / "minikafka"

#: read by `settings` itself, and acted upon as a part of something else
THROUGH_OTHERS = {
    "broker.id",  # node.id
    "process.roles",  # is_broker, is_controller
    "controller.listener.names",  # broker_listeners, controller_listeners
    "listener.security.protocol.map",  # Listener.security_protocol
    "security.inter.broker.protocol",  # inter.broker.listener.name
    "log.dir",  # log.dirs
    "metadata.log.segment.bytes",  # TopicSettings.for_metadata_log
    "metadata.log.segment.ms",
    "group.share.record.lock.duration.ms",  # DeliveryConfig
    "group.share.delivery.count.limit",
    "group.share.partition.max.record.locks",
    "minikafka.uvloop.enable",
    "minikafka.log.format",
    "minikafka.log.level",
}

#: modules that get the settings in effect from `DynamicBrokerConfig.follow`
RECONFIGURED = {
    "server/network/listeners.py",
    "server/node/server.py",
    "server/security/node.py",
    "server/security/sasl/node.py",
    "server/replication/storage/alter_log_dirs.py",
    "server/replication/follower/fetcher_manager.py",
    "server/replication/leader/follower_fetches.py",
    "server/replication/storage/log_cleaner.py",
    "server/replication/storage/log_manager.py",
    "server/replication/replica_manager.py",
}

#: where a change means nothing, or is looked up
STARTED_WITH = {
    ("server/api/discovery/endpoints.py", "listeners"),  # the ports of the controllers
    ("server/metrics/endpoint.py", "listeners"),  # its port stays where it is
    (
        "server/raft_runtime/batches.py",
        "producer_id_expiration_ms",
    ),  # the metadata log has no producers
    ("testing/node/security.py", "listeners"),  # those that the test kit has configured
}


def keys_read_outside() -> set[str]:
    """Attributes of something called settings, and keys between quotes."""
    read: set[str] = set()
    for path in PACKAGE.rglob("*.py"):
        # The tools' keys of the same names are a client's.
        if not {"settings", "cli"}.intersection(path.relative_to(PACKAGE).parts):
            source = path.read_text(encoding="utf-8")
            read.update(re.findall(r"settings\.(\w+)", source))
            read.update(key.replace(".", "_") for key in re.findall(r'"([a-z0-9.]+)"', source))
    return read


def test_what_changes_while_a_broker_runs_is_read_where_the_change_arrives() -> None:
    """Anywhere else it would hold what the broker was started with."""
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


def test_topic_settings() -> None:
    read = keys_read_outside()
    keys = {key for key, s in TopicSettings.declarations.items() if s.attribute in read}
    assert acted_upon(TopicSettings) == keys


def test_broker_settings() -> None:
    read = keys_read_outside()
    keys = {key for key, s in BrokerSettings.declarations.items() if s.attribute in read}
    # A topic's key is acted upon by way of TopicSettings, and with it whatever gives its default.
    declared = BrokerSettings.declarations
    for topic_key in acted_upon(TopicSettings):
        for default in TopicSettings.declarations[topic_key].synonyms:
            keys |= {default, *declared[default].synonyms}
    # So is a group's key by way of GroupConfigs; its limits act when it is set.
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
