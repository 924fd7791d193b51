"""Tests which ignored keys and variables stop a node, and which only cause a warning."""

import pytest
from unit.settings.test_image_translation import IMAGE, translated

from minikafka.server.node.configuration import LoadedConfig
from minikafka.server.settings.broker import unknown_keys
from minikafka.server.settings.declare import SettingError

TLS = {
    "listeners": "CLIENT://:9092",
    "listener.security.protocol.map": "CLIENT:SSL,OF_BROKERS:SSL",
    "inter.broker.listener.name": "CLIENT",
}
WEEK_MS = 7 * 86_400_000


def refusals_of(found):
    loaded = LoadedConfig(found.values, [], {}, {}, found)
    return loaded.refusals(loaded.settings())


def refusals(file, variables=()):
    return refusals_of(translated(dict(variables), file=file))


@pytest.mark.parametrize(
    ("others", "key", "text"),
    [
        (TLS, "ssl.client.aut", "required"),
        (TLS, "ssl_client_auth", "required "),
        (TLS, "listener.name.CLIENT.ssl.client.auth", "required"),
        (TLS, "listener.name.client.ssl.clientauth", "required"),
        (TLS, "listener.name.clients.ssl.client.auth", "required"),
        (TLS, "listener.name.of.brokers.ssl.client.auth", "required"),
        ({}, "listener.name.client.ssl.client.auth", "required"),
        ({}, "authorizer.class", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ({}, "listener", "SASL_SSL://:9092"),
        ({}, "listener.name.security.protocol.map", "PLAINTEXT:SSL"),
        ({}, "log.retention.days", "8"),
        ({}, "log.retention.days", "365 # a year"),
        ({}, "retention.days", "-1"),
        ({}, "retention.hours", "169"),
        ({}, "retention.minutes", "10081"),
        ({}, "retention.ms", str(WEEK_MS + 1)),
    ],
)
def test_key_that_opens_a_door_or_shortens_the_retention_is_refused(others, key, text):
    (refusal,) = refusals(others | {key: text})
    assert refusal.startswith(f"{key}: ")
    assert not refusals(others | {key: text, "minikafka.emulate.kafka": "true"})


@pytest.mark.parametrize(
    "file",
    [
        {"ssl.client.aut": "required"},
        TLS | {"ssl.client.aut": "none"},
        TLS | {"ssl.client.aut": "required", "ssl.client.auth": "required"},
        TLS | {"listener.name.of_brokers.ssl.client.auth": "required"},
        TLS | {"listener.name.clients.ssl.client.auth": "none"},
        TLS | {"listener.security.protocol.map": "CLIENT:SASL_SSL", "ssl.client.auth": "required"},
        {"authorizer.class": ""},
        {"listener": "PLAINTEXT://:9092"},
        {"log.retention.days": "7", "retention.hours": "168", "retention.minutes": "10080"},
        {"retention.ms": str(WEEK_MS), "retention.days": "0", "retention.hours": "many"},
        {"delete.retention.ms": "-1", "cleanup.policy": "delete", "retention.bytes": "-1"},
        *({"retention.ms": "-1", f"log.retention.{e}": "1"} for e in ("ms", "minutes", "hours")),
    ],
)
def test_other_ignored_keys_stop_no_node(file):
    assert not refusals(file)


@pytest.mark.parametrize(("days", "wanted_ms"), [(14, 2 * WEEK_MS), (-1, -1), (10**20, -1)])
def test_refusal_converts_the_retention(days, wanted_ms):
    (refusal,) = refusals({"log.retention.days": str(days)})
    assert f"log.retention.ms={wanted_ms}," in refusal


@pytest.mark.parametrize("name", ["KAFKA_RETENTION_MS", "KAFKA_CFG_LOG_RETENTION_DAYS"])
def test_retention_variable_counts_only_in_the_image(name):
    (refusal,) = refusals(None, IMAGE | {name: "-1"})
    assert refusal.startswith(f"{name}: ")
    assert not refusals(None, {name: "-1"})
    for cure in ({"KAFKA_LOG_RETENTION_MS": "-1"}, {"KAFKA_MINIKAFKA_EMULATE_KAFKA": "true"}):
        assert not refusals(None, IMAGE | {name: "-1"} | cure)


@pytest.mark.parametrize(("file", "name"), [(TLS, "OF_BROKERS"), (None, "SASL_SSL")])
def test_variable_may_name_another_nodes_listener(file, name):
    assert not refusals(file, {f"KAFKA_LISTENER_NAME_{name}_SSL_CLIENT_AUTH": "required"})
    assert refusals(file, {f"KAFKA_LISTENER_NAME_{name}2_SSL_CLIENT_AUTH": "required"})


def test_misspelt_variable_with_a_listener_prefix_is_refused():
    with pytest.raises(SettingError, match="misspelled"):
        refusals(TLS, {"KAFKA_LISTENER_NAME_CLIENT_SSL_CLIENTAUTH": "required"})


@pytest.mark.parametrize(
    "key", ["log.retention.days", "retention.ms", "offsets.retention.ms", "log.retenton.hours"]
)
def test_no_retention_key_is_suggested(key):
    assert unknown_keys({key: "1"}) == [(key, None)]


def test_suggestion_keeps_the_listener_and_the_mechanism():
    key = "listener.name.client.plain.sasl.jaas.config"
    assert unknown_keys({key[:-1]: ""}) == [(key[:-1], key)]
