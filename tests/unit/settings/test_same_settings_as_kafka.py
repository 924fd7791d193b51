"""Every setting of Kafka 4.3, and which values it takes, against what Kafka's own classes said.

The package `long_runs.setting_comparison` has the record and renews it.
"""

from collections.abc import Mapping
from typing import Any

import pytest
from long_runs.setting_comparison.recorded import read
from long_runs.setting_comparison.values import OWN

from minikafka.server.settings.alter import Operation, alter_broker
from minikafka.server.settings.broker import BrokerSettings, find_setting
from minikafka.server.settings.declare import Setting, SettingError
from minikafka.server.settings.resources import (
    client_metrics_settings,
    group_settings,
    validate_client_metrics_configs,
    validate_group_configs,
)
from minikafka.server.settings.topic import TopicSettings, validate_topic_configs

KEYS_BY_KIND, REASONS_BY_KIND, COMBINATIONS = read()
KEYS, REASONS = KEYS_BY_KIND["broker"], REASONS_BY_KIND["broker"]

#: key → (ours, why) where a default differs
OUR_DEFAULTS = {
    "queued.max.request.bytes": "268435456",  # ours has a bound
}

#: key → values on which we judge otherwise, and why
WE_REFUSE = {
    "max.connections": {"0"},  # nobody could connect
    "max.connection.creation.rate": {"0"},  # who sets it later is told by Kafka's network threads
    # Kafka finds out a moment later, when it makes one.
    "replica.selector.class": {"", " ", "x", "X:1", "none"},
    # Kafka looks at the list when it starts the next time.
    "config.providers": {"x,,y"},
}

#: settings of a set on which we judge otherwise, and why
OURS_ALONE = {
    ("listeners", "PLAINTEXT://:-1,CONTROLLER://:9093"),  # no port
    ("listeners", "PLAINTEXT://:70000,CONTROLLER://:9093"),
    ("listener.name.plaintext.max.connections", "x"),  # Kafka finds out later, or never
    ("listener.name.plaintext.num.partitions", "x"),
    ("listener.name.plaintext.ssl.client.auth", "x"),
    ("max.connections.per.ip.overrides", "127.0.0.1:-1"),
}


def test_every_key() -> None:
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


WHENS = ("start", "one broker", "all brokers")
RUNNING = BrokerSettings.parse(OWN)


def is_taken(key: str, value: str, when: str) -> bool:
    change = [(key, Operation.SET, value)]
    try:
        if when == "start":
            BrokerSettings.parse({**OWN, key: value})
        else:
            alter_broker({}, change, RUNNING, cluster_wide=when == "all brokers")
    except SettingError:
        return False
    return True


@pytest.mark.parametrize("when", WHENS)
def test_every_value_is_taken_or_refused_as_by_kafka(when: str) -> None:
    place = WHENS.index(when)
    differences = [
        f"{key}={value}: Kafka says {reasons[place]}"
        for key, values in REASONS.items()
        for value, reasons in values.items()
        if is_taken(key, value, when) != (reasons[place] is None)
        and value not in WE_REFUSE.get(key, ())
    ]
    assert differences == []


def test_whole_sets_of_settings_are_taken_or_refused_as_by_kafka() -> None:
    differences = []
    for values, theirs in COMBINATIONS:
        ours = None
        try:
            BrokerSettings.parse(values)
        except SettingError as error:
            ours = str(error)
        if (ours is None) != (theirs is None) and not OURS_ALONE & set(values.items()):
            differences.append((values, theirs, ours))
    assert differences == []


def declared(kind: str) -> Mapping[str, Setting[Any]]:
    if kind == "topic":
        return TopicSettings.declarations
    return group_settings() if kind == "group" else client_metrics_settings()


def reason(kind: str, configs: dict[str, str]) -> str | None:
    """Why we refuse these configs of a topic, a group, a subscription."""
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
def test_configs_of_other_resources(kind: str) -> None:
    ours = {key: (s.kind.name, s.default_text) for key, s in declared(kind).items()}
    theirs = {
        key: (of["type"].lower(), of["default"])
        for key, of in KEYS_BY_KIND[kind].items()
        if not of["internal"]
    }
    assert ours == theirs
    differences = [
        f"{key}={value}: Kafka says {refusal}, we {reason(kind, {key: value})}"
        for key in ours
        for value, (refusal,) in REASONS_BY_KIND[kind][key].items()
        if (refusal is None) != (reason(kind, {key: value}) is None)
    ]
    assert differences == []


def test_our_own_refusals_are_still_ours() -> None:
    for key, values in WE_REFUSE.items():
        for value in values:
            assert not all(is_taken(key, value, when) for when in WHENS), (key, value)
