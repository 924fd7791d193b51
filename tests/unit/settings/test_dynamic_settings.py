"""Combining a node's static settings with dynamic configs."""

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.describe import describe_group
from minikafka.server.settings.dynamic import settings_in_effect

OWN = BrokerSettings.parse({"log.dirs": "/data", "max.connections": "9"})


def test_per_broker_configs_override_cluster_wide_configs() -> None:
    found = settings_in_effect(
        OWN, {"max.connections": "5", "log.cleaner.backoff.ms": "6"}, {"max.connections": "7"}
    )
    assert found.settings.max_connections == 7
    assert found.settings.log_cleaner_backoff_ms == 6
    assert found.ignored == ()
    assert settings_in_effect(OWN, {}, {}).settings is OWN


def test_static_or_invalid_dynamic_configs_are_ignored() -> None:
    found = settings_in_effect(
        OWN,
        {"log.dirs": "/elsewhere", "listeners": "PLAINTEXT://:1", "ssl.key.password": "x"},
        {"node.id": "8", "max.connections": "many", "plugin.key": "y"},
    )
    assert found.settings.log_dirs == ("/data",)
    assert found.settings.max_connections == 9
    assert found.cluster_configs == {}
    assert found.broker_configs == {"plugin.key": "y"}
    assert found.ignored == (
        "listeners",
        "log.dirs",
        "max.connections",
        "node.id",
        "ssl.key.password",
    )


def test_conflicting_dynamic_config_is_ignored() -> None:
    threads, size = "log.cleaner.threads", "log.cleaner.dedupe.buffer.size"
    found = settings_in_effect(OWN, {}, {threads: "100", size: "2097152"})
    assert found.settings.log_cleaner_threads == 100
    assert found.ignored == (size,)


def test_group_defaults_reflect_cluster_wide_configs() -> None:
    key = "consumer.assignment.interval.ms"
    (entry,) = describe_group({}, OWN, {}, {f"group.{key}": "77"}, keys=[key])
    assert entry.value == "77"
