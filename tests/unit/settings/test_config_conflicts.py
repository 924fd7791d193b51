"""A conflict between static and dynamic configs drops only a key that takes part in it."""

from collections import Counter
from itertools import combinations, product
from random import Random
from types import SimpleNamespace

import pytest

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.dynamic import is_dynamic, is_per_broker, settings_in_effect
from minikafka.server.settings.group_configs import GroupConfigs

MAP = "listener.security.protocol.map"
JAAS = "listener.name.a.plain.sasl.jaas.config"
PORTS = "PLAINTEXT://:1,CONTROLLER://:2"
PROTOCOLS = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
SUBJECTS = [
    {
        "listeners": [PORTS, f"{PORTS},A://:3", f"{PORTS},A://:3,B://:4", "A://:3", "?"],
        MAP: [PROTOCOLS, f"{PROTOCOLS},A:SASL_SSL", f"{PROTOCOLS},A:SSL,B:SSL", "A:NEWER"],
        "advertised.listeners": ["PLAINTEXT://h:1", "PLAINTEXT://h:1,B://h:4"],
        "early.start.listeners": ["CONTROLLER", "A"],
        "listener.name.b.max.connections": ["0", "5"],
    },
    {"max.connections.per.ip": ["0", "5"], "max.connections.per.ip.overrides": ["", "h:1", "?"]},
    {
        "log.cleaner.threads": ["1", "2", "200"],
        "log.cleaner.dedupe.buffer.size": ["2097152", "1073741824"],
    },
    {
        "group.consumer.min.assignment.interval.ms": ["0", "900"],
        "group.consumer.assignment.interval.ms": ["500", "2000"],
    },
    {"log.dirs": ["/a", "/b"], "cordoned.log.dirs": ["/a", "/b"]},
    {"log.retention.ms": ["0", "5"]},
    {"max.connections": ["0", "5"]},
    {"listener.name.a.max.connection.creation.rate": ["5", "many"]},
    {"ssl.client.auth": ["required", "none"]},
    {"listener.name.a.ssl.client.auth": ["required", "newer"]},
    {"listener.name.a.ssl.truststore.certificates": ["whole", "-----BEGIN "]},
    {"sasl.enabled.mechanisms": ["PLAIN", "SCRAM-SHA-256"]},
    {JAAS: ["old", "new"]},
]
"""Possible values by key. Keys of different subjects never conflict."""


def is_valid(values):
    try:
        BrokerSettings.parse(values)
    except SettingError:
        return False
    return True


def draw(random, subjects, is_allowed=lambda key: True):
    pairs = [(k, random.choice(v)) for each in subjects for k, v in each.items() if is_allowed(k)]
    return dict(random.sample(pairs, random.randint(0, len(pairs))))


@pytest.mark.parametrize("seed", range(3))
def test_no_config_is_dropped_without_a_conflict_of_its_own(seed):
    random, drops = Random(seed), Counter()
    for _ in range(100):
        static = {}
        for subject in SUBJECTS:
            while not is_valid(values := draw(random, [subject])):
                pass
            static |= values
        own = BrokerSettings.parse(static)
        cluster = draw(random, SUBJECTS, lambda key: is_dynamic(key) and not is_per_broker(key))
        broker = draw(random, SUBJECTS, is_dynamic)
        found, stored = settings_in_effect(own, cluster, broker), cluster | broker
        effective = found.settings.originals
        assert effective == own.originals | found.cluster_configs | found.broker_configs
        assert set(found.ignored) == {key for key in stored if effective.get(key) != stored[key]}
        for subject in SUBJECTS:
            dropped = [key for key in found.ignored if key in subject]
            alone = {key: stored[key] for key in subject if key in stored}
            assert not (dropped and is_valid(own.originals | alone))
            for keys in (*combinations(dropped, 1), *combinations(dropped, 2)):
                assert not is_valid(effective | {key: stored[key] for key in keys})
        backwards = (dict(reversed(each.items())) for each in (cluster, broker))
        assert settings_in_effect(own, *backwards)[1:] == found[1:]
        drops.update(found.ignored)
    assert drops.keys() >= {"listeners", MAP, "log.cleaner.threads", "max.connections.per.ip"}


def test_cluster_wide_value_replaces_a_dropped_per_broker_value():
    key = "max.connections"
    found = settings_in_effect(BrokerSettings.parse({}), {key: "5"}, {key: "0"})
    assert (found.settings.max_connections, found.ignored) == (5, (key,))


AUTH, OWN_AUTH = "ssl.client.auth", "listener.name.a.ssl.client.auth"
LAYERS = {
    "PLAINTEXT": set(),
    "SSL": {"TLS"},
    "SASL_PLAINTEXT": {"SASL"},
    "SASL_SSL": {"SASL", "TLS"},
}


def conflicts(protocol, static, stored, cluster=None):
    values = {"listeners": f"{PORTS},A://:3", MAP: f"{PROTOCOLS},A:{protocol}"} | static
    return "; ".join(
        settings_in_effect(BrokerSettings.parse(values), cluster or {}, stored).conflicts
    )


@pytest.mark.parametrize("inter_broker", ["PLAINTEXT", "A"])
def test_stored_map_must_keep_the_files_sasl_and_tls(inter_broker):
    for static, stored in product(LAYERS, LAYERS):
        between = {"inter.broker.listener.name": inter_broker}
        found = conflicts(static, between, {MAP: f"{PROTOCOLS},A:{stored}"})
        assert (f"A {stored} instead of {static}" in found) == bool(LAYERS[static] - LAYERS[stored])


@pytest.mark.parametrize(
    ("protocol", "static", "stored", "is_conflict"),
    [
        ("SSL", {AUTH: "required"}, {AUTH: "none"}, True),
        ("SSL", {AUTH: "required"}, {OWN_AUTH: "requested"}, True),
        ("SSL", {AUTH: "required"}, {MAP: f"{PROTOCOLS},A:SASL_SSL"}, True),
        ("SASL_SSL", {OWN_AUTH: "required"}, {OWN_AUTH: "none"}, True),
        ("SASL_SSL", {AUTH: "required"}, {AUTH: "none"}, False),
        ("SSL", {OWN_AUTH: "required"}, {AUTH: "none"}, False),
        ("SSL", {AUTH: "requested"}, {AUTH: "none"}, False),
        ("SSL", {}, {AUTH: "required"}, False),
    ],
)
def test_stored_configs_must_keep_required_certificates(protocol, static, stored, is_conflict):
    assert (f"{AUTH}=required away from A" in conflicts(protocol, static, stored)) == is_conflict


@pytest.mark.parametrize("stored", [{"listeners": "A://:5"}, {MAP: f"{PROTOCOLS},A:NEWER"}])
def test_dropped_listeners_are_a_conflict_unless_the_configs_are_suspended(stored):
    (key,) = stored
    assert f"the dynamic config {key} contradicts" in conflicts("SSL", {}, stored)
    assert not conflicts("SSL", {"minikafka.ignore.dynamic.network.configs": "true"}, stored)


def test_other_ignored_configs_are_no_conflict():
    cluster_wide = {MAP: f"{PROTOCOLS},A:PLAINTEXT"}
    assert not conflicts("SSL", {}, {"max.connections": "0"}, cluster_wide)


def test_groups_do_not_use_a_dropped_default():
    key = "consumer.assignment.interval.ms"
    own = BrokerSettings.parse({"group.consumer.min.assignment.interval.ms": "900"})
    stored = SimpleNamespace(
        cluster_configs={f"group.{key}": "2000"},
        broker_configs=lambda _: {f"group.{key}": "500"},
        group_configs=lambda _: {},
    )
    assert GroupConfigs(own, stored).number("group", key) == 2000
