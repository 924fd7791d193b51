"""Finds out whether `configs alter` would let the brokers delete existing records."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from minikafka.operations.config_effects import effects
from minikafka.server.settings.kinds import parse_list
from minikafka_client import (
    Admin,
    AuthorizationError,
    ConfigEntry,
    ConfigOperation,
    ConfigSource,
    ResourceType,
)

type Changes = Mapping[str, tuple[ConfigOperation, str] | None]

_KEYS: Final = {
    ResourceType.TOPIC: {"cleanup.policy", "retention.bytes", "retention.ms"},
    ResourceType.BROKER: {"log.cleanup.policy", "log.retention.bytes", "log.retention.ms"},
}


async def describe_deletions(admin: Admin, kind: ResourceType, name: str, changes: Changes) -> str:
    """Return what the changes can delete, or "" if they delete nothing.

    Raises BrokerError if they are invalid. A broker's values reach many topics, each with its own
    policy, so they are not compared with the current ones.
    """
    unlimited = (ConfigOperation.SET, "-1")
    keys = sorted(key for key in changes.keys() & _KEYS.get(kind, ()) if changes[key] != unlimited)
    if not keys:
        return ""
    await admin.alter_configs(kind, name, changes, validate_only=True)
    if kind is not ResourceType.TOPIC:
        return f"Changing {', '.join(keys)} can delete records of each topic that inherits it."
    with suppress(AuthorizationError):
        entries = await admin.describe_configs(kind, name, keys=_KEYS[kind])
        new = {key: _new_value(entry, changes) for key, entry in entries.items()}
        return " ".join(
            f"{key}: {effect.text}"
            for key in keys
            if new[key] != entries[key].value
            for effect in effects(new | {key: entries[key].value}, key, new[key])
            if effect.deletes
        )
    return f"Changing {', '.join(keys)} can delete records of {name}."


def _new_value(entry: ConfigEntry, changes: Changes) -> str | None:
    """Return the value that a topic's config will have, or None if that is an unknown default."""
    own = ConfigSource.DYNAMIC_TOPIC_CONFIG
    match changes.get(entry.name, "unchanged"):
        case None if entry.source is own:
            return next((value for _, value, source in entry.synonyms if source is not own), None)
        case ConfigOperation.SET, value:
            return value
        case ConfigOperation.APPEND, value:
            return ",".join([*parse_list(entry.value or ""), value])
        case ConfigOperation.SUBTRACT, value:
            return ",".join(set(parse_list(entry.value or "")) - set(parse_list(value)))
        case _:
            return entry.value
