"""A conflict between static and dynamic configs drops only a key that takes part in it."""

from collections import Counter
from itertools import combinations, product
from random import Random
from types import SimpleNamespace

import pytest

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.dynamic import (
    is_dynamic,
    is_per_broker,
    settings_as_stored,
    settings_in_effect,
)
from minikafka.server.settings.group_configs import GroupConfigs
from minikafka.server.settings.listener_protection import describe_less_protected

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


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        ({}, []),
        ({"listeners": "?", MAP: "?"}, []),
        ({"listeners": f"{PORTS},A://0.0.0.0:9", MAP: "A:PLAINTEXT"}, []),
        ({"listeners": PORTS}, ["A is open with SSL, although the stored listeners omit it"]),
        ({"listeners": f"{PORTS},A://h:3"}, ["A listens on all interfaces instead of h"]),
        ({MAP: "a:sasl_plaintext"}, ["A uses SSL instead of SASL_PLAINTEXT"]),
        ({MAP: "PLAINTEXT:SSL"}, ["PLAINTEXT uses PLAINTEXT instead of SSL"]),
    ],
)
def test_less_protected_listeners_are_named(stored, expected):
    own = BrokerSettings.parse({"listeners": f"{PORTS},A://:3", MAP: f"{PROTOCOLS},A:SSL"})
    assert list(describe_less_protected(own, stored)) == expected


LAYERS = {
    None: set(),
    "PLAINTEXT": set(),
    "SSL": {"TLS"},
    "SASL_PLAINTEXT": {"SASL"},
    "SASL_SSL": {"SASL", "TLS"},
}


def protocol_map(protocols, *more):
    return ",".join([*more, *(f"{name}:{each}" for name, each in protocols.items() if each)])


@pytest.mark.parametrize("dropped", [[], ["listeners"], [MAP], [MAP, "listeners"]], ids=str)
@pytest.mark.parametrize("inter_broker", ["PLAINTEXT", "A"])
def test_conflict_opens_no_weaker_client_listener(dropped, inter_broker):
    """Try all protocols of two listeners in both sources. The file may also lack the listener B."""
    listeners = f"{PORTS},A://:3,B://:4"
    for static_a, static_b, stored_a, stored_b in product([*LAYERS][1:], *[LAYERS] * 3):
        static, stored = {"A": static_a, "B": static_b}, {"A": stored_a, "B": stored_b}
        values = {
            "listeners": listeners if static_b else f"{PORTS},A://:3",
            MAP: protocol_map(static, PROTOCOLS),
            "inter.broker.listener.name": inter_broker,
        }
        # Each key contradicts the file if it lacks the controller listener.
        configs = {
            "listeners": "A://:5,B://:6" if "listeners" in dropped else listeners,
            MAP: protocol_map(stored, "PLAINTEXT:PLAINTEXT" if MAP in dropped else PROTOCOLS),
            "max.connections": "0",  # An unrelated conflict closes nothing.
        }
        own = BrokerSettings.parse(values)
        mixed, found = settings_as_stored(own, {}, configs), settings_in_effect(own, {}, configs)
        assert found.ignored == mixed.ignored
        assert set(found.ignored) >= {*dropped, "max.connections"}
        safe = [
            each
            for each in mixed.settings.broker_listeners()
            if each.name in ("PLAINTEXT", inter_broker)
            or found.ignored == ("max.connections",)
            or LAYERS[each.security_protocol]
            >= LAYERS[static[each.name]] | LAYERS[stored[each.name]]
        ]
        assert list(found.settings.broker_listeners()) == safe
        assert set(found.closed) == {
            e.name for e in mixed.settings.broker_listeners() if e not in safe
        }


def test_stored_public_address_does_not_get_the_protocol_of_the_local_one():
    own = BrokerSettings.parse(
        {
            "process.roles": "broker",
            "node.id": "1",
            "controller.quorum.voters": "2@h:2",
            "controller.listener.names": "RENAMED",
            "listeners": "PLAINTEXT://:1,A://localhost:3",
            MAP: "PLAINTEXT:PLAINTEXT,RENAMED:PLAINTEXT,A:PLAINTEXT",
        }
    )
    stored = {"listeners": "PLAINTEXT://:1,A://public:3", MAP: f"{PROTOCOLS},A:SASL_PLAINTEXT"}
    found = settings_in_effect(own, {}, stored)
    assert found.ignored == (MAP,)
    assert [each.name for each in found.settings.listeners] == ["PLAINTEXT"]


def test_ignored_cluster_wide_listeners_are_no_conflict():
    own = BrokerSettings.parse({"listeners": f"{PORTS},A://:3", MAP: f"{PROTOCOLS},A:SSL"})
    stored = {MAP: f"{PROTOCOLS},A:PLAINTEXT"}
    found = settings_in_effect(own, stored, stored)
    assert (found.ignored, found.closed) == ((MAP,), {})


def test_unreadable_entry_hides_no_stored_protection_unless_the_configs_are_suspended():
    values = {"listeners": f"{PORTS},A://:3", MAP: f"{PROTOCOLS},A:PLAINTEXT"}
    stored = {MAP: f"{PROTOCOLS},a:sasl_ssl,B:NEWER"}
    own = BrokerSettings.parse(values)
    assert settings_in_effect(own, {}, stored).closed == {
        "A": "A would use PLAINTEXT, but the dynamic configs specify SASL_SSL"
    }
    assert len(own.broker_listeners()) == 2
    own = BrokerSettings.parse(values | {"minikafka.ignore.dynamic.network.configs": "true"})
    assert settings_in_effect(own, {}, stored).settings is own


def test_groups_do_not_use_a_dropped_default():
    key = "consumer.assignment.interval.ms"
    own = BrokerSettings.parse({"group.consumer.min.assignment.interval.ms": "900"})
    stored = SimpleNamespace(
        cluster_configs={f"group.{key}": "2000"},
        broker_configs=lambda _: {f"group.{key}": "500"},
        group_configs=lambda _: {},
    )
    assert GroupConfigs(own, stored).number("group", key) == 2000
