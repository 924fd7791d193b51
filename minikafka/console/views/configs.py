"""Formats the configs of a topic or a broker for display in the web console."""

from collections.abc import Mapping
from typing import Final

from minikafka.console.arguments import Json
from minikafka_client import ConfigEntry, ConfigSource

_SOURCES: Final = {
    ConfigSource.DYNAMIC_TOPIC_CONFIG: "this topic",
    ConfigSource.DYNAMIC_BROKER_CONFIG: "set for the broker",
    ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: "set for all brokers",
    ConfigSource.STATIC_BROKER_CONFIG: "the broker's file",
    ConfigSource.DEFAULT_CONFIG: "default",
}


def config_rows(entries: Mapping[str, ConfigEntry], *own: ConfigSource) -> list[Json]:
    """Return one table row for each config, sorted by name. Configs whose source is listed in
    `own`, such as a topic's overrides, come before all others.
    """
    return [
        {
            "name": each.name,
            "value": None if each.is_sensitive else each.value,
            "source": _SOURCES.get(each.source, "unknown"),
            "isOwn": each.source in own,
            "isSensitive": each.is_sensitive,
            "documentation": each.documentation,
        }
        for each in sorted(entries.values(), key=lambda each: (each.source not in own, each.name))
    ]
