"""Describes the configs of a topic or a broker for the page."""

from __future__ import annotations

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
    """Return the configs by name, but with those whose source is one of `own` first.

    `fallback` is the value that a config would have without its present source.
    """
    return [
        {
            "name": each.name,
            "value": None if each.is_sensitive else each.value,
            "source": _SOURCES.get(each.source, "unknown"),
            "isOwn": each.source in own,
            "isSensitive": each.is_sensitive,
            "fallback": next((f"{value} ({key})" for key, value, _ in each.synonyms[1:]), None),
            "documentation": each.documentation,
        }
        for each in sorted(entries.values(), key=lambda each: (each.source not in own, each.name))
    ]
