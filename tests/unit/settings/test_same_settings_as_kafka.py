"""Compares every setting and the values that it accepts with results recorded from Kafka 4.4.

The package `long_runs.setting_comparison` contains the recording and can regenerate it.
"""

from collections.abc import Mapping
from typing import Any

import pytest
from long_runs.setting_comparison.recorded import read
from long_runs.setting_comparison.values import OWN

from minikafka.server.settings.alter import Operation, alter_broker
from minikafka.server.settings.broker import BrokerSettings, find_setting
from minikafka.server.settings.declare import Declared, Setting, SettingError
from minikafka.server.settings.resources import (
    client_metrics_settings,
    group_settings,
    validate_client_metrics_configs,
    validate_group_configs,
)
from minikafka.server.settings.topic import TopicSettings, validate_topic_configs

KEYS_BY_KIND, REASONS_BY_KIND, COMBINATIONS = read()
KEYS, REASONS = KEYS_BY_KIND["broker"], REASONS_BY_KIND["broker"]

#: minikafka's defaults for the keys whose default differs from Kafka's.
OUR_DEFAULTS = {
    "queued.max.request.bytes": "268435456",  # Kafka has no limit.
    "log.flush.interval.messages": "1",  # Kafka acknowledges before it flushes.
    "flush.messages": "1",
    "share.isolation.level": "read_committed",  # Kafka delivers aborted jobs.
}

#: The values that Kafka accepts and minikafka rejects, by key.
REJECTED_ONLY_BY_US = {
    "max.connections": {"0"},  # nobody could connect
    "max.connection.creation.rate": {"0"},  # Kafka's network threads reject it later.
    # Kafka fails later, when it instantiates the class.
    "replica.selector.class": {"", " ", "x", "X:1", "none"},
    # Kafka checks the list only at its next startup.
    "config.providers": {"x,,y"},
}

#: The values that Kafka rejects and minikafka accepts, by key.
ACCEPTED_ONLY_BY_US = {
    # minikafka loads no class, and warns that the setting has no effect.
    "group.streams.topology.description.plugin.class": {"", "com.example.Absent"},
}

#: Combinations that contain one of these settings may get a different result than in Kafka.
KNOWN_DIFFERENCES = {
    ("listeners", "PLAINTEXT://:-1,CONTROLLER://:9093"),  # no port
    ("listeners", "PLAINTEXT://:70000,CONTROLLER://:9093"),
    ("listener.name.plaintext.max.connections", "x"),  # Kafka finds out later, or never
    ("listener.name.plaintext.num.partitions", "x"),
    ("listener.name.plaintext.ssl.client.auth", "x"),
    ("max.connections.per.ip.overrides", "127.0.0.1:-1"),
}


def test_every_key_has_kafkas_type_default_and_mode() -> None:
    for key, theirs in KEYS.items():
        ours = find_setting(key)
        assert ours is not None, key
        default = "required" if ours.required else ours.default_text
        mode = None if theirs["mode"] == "read-only" else theirs["mode"]
        assert (key, ours.kind.name, OUR_DEFAULTS.get(key, theirs["default"])) == (
            key,
            theirs["type"].lower(),
            default,
        )
        assert (key, ours.dynamic, ours.internal) == (key, mode, theirs["internal"])
        assert (key, ours.sensitive) == (key, theirs["type"] == "PASSWORD")


STAGES = ("start", "one broker", "all brokers")
RUNNING = BrokerSettings.parse(OWN)


def is_accepted(key: str, value: str, when: str) -> bool:
    change = [(key, Operation.SET, value)]
    try:
        if when == "start":
            BrokerSettings.parse({**OWN, key: value})
        else:
            alter_broker({}, change, RUNNING, cluster_wide=when == "all brokers")
    except SettingError:
        return False
    return True


@pytest.mark.parametrize("when", STAGES)
def test_every_value_is_accepted_or_rejected_as_by_kafka(when: str) -> None:
    index = STAGES.index(when)
    differences = [
        f"{key}={value}: Kafka says {reasons[index]}"
        for key, values in REASONS.items()
        for value, reasons in values.items()
        if is_accepted(key, value, when) != (reasons[index] is None)
        and value not in REJECTED_ONLY_BY_US.get(key, ())
        and value not in ACCEPTED_ONLY_BY_US.get(key, ())
    ]
    assert differences == []


def test_combinations_are_accepted_or_rejected_as_by_kafka() -> None:
    differences = []
    for values, theirs in COMBINATIONS:
        ours = None
        try:
            BrokerSettings.parse(values)
        except SettingError as error:
            ours = str(error)
        if (ours is None) != (theirs is None) and not KNOWN_DIFFERENCES & set(values.items()):
            differences.append((values, theirs, ours))
    assert differences == []


def declared(kind: str) -> Mapping[str, Setting[Any]]:
    if kind == "topic":
        keys = TopicSettings.declarations
        return {key: each for key, each in keys.items() if not key.startswith("minikafka.")}
    return group_settings() if kind == "group" else client_metrics_settings()


def reason(kind: str, configs: dict[str, str]) -> str | None:
    """Return the error message for the configs of a resource, or None if they are valid."""
    try:
        if kind == "topic":
            validate_topic_configs(configs, RUNNING)
        elif kind == "group":
            validate_group_configs(configs, RUNNING)
        else:
            validate_client_metrics_configs(configs)
    except SettingError as error:
        return str(error)
    return None


@pytest.mark.parametrize("kind", ["topic", "group", "client-metrics"])
def test_topic_group_and_client_metrics_configs_match_kafka(kind: str) -> None:
    ours = {key: (s.kind.name, s.default_text) for key, s in declared(kind).items()}
    theirs = {
        key: (of["type"].lower(), OUR_DEFAULTS.get(key, of["default"]))
        for key, of in KEYS_BY_KIND[kind].items()
    }
    assert ours == theirs
    differences = [
        f"{key}={value}: Kafka says {refusal}, we {reason(kind, {key: value})}"
        for key in ours
        for value, (refusal,) in REASONS_BY_KIND[kind][key].items()
        if (refusal is None) != (reason(kind, {key: value}) is None)
    ]
    assert differences == []


@pytest.mark.parametrize("bundle", [BrokerSettings, TopicSettings])
def test_our_own_keys_are_internal(bundle: type[Declared]) -> None:
    """DescribeConfigs then lists the same keys as Kafka does, unless one of ours is set."""
    ours = [each for key, each in bundle.declarations.items() if key.startswith("minikafka.")]
    assert [each.key for each in ours if not each.internal] == []


def test_listed_stricter_checks_still_apply() -> None:
    for key, values in REJECTED_ONLY_BY_US.items():
        for value in values:
            assert not all(is_accepted(key, value, when) for when in STAGES), (key, value)
