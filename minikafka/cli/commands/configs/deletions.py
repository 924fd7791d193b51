"""Finds out whether `configs alter` would let the brokers delete existing records."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from minikafka.operations import Survey, list_brokers
from minikafka.operations.config_defaults import inherited_value
from minikafka.operations.config_effects import effects
from minikafka.server.settings.alter import apply_operations
from minikafka.server.settings.topic import TopicSettings
from minikafka_client import ClientError, ConfigEntry, ConfigOperation, ConfigSource, ResourceType

type Changes = Mapping[str, tuple[ConfigOperation, str] | None]
type _Entries = Mapping[str, ConfigEntry]

_STRICTEST: Final = {"cleanup.policy": "delete", "retention.bytes": "0", "retention.ms": "0"}
"""The configs that delete records. A topic that inherits one may have these for the rest."""
_KEYS: Final = {
    ResourceType.TOPIC: set(_STRICTEST),
    ResourceType.BROKER: {f"log.{key}" for key in _STRICTEST},
}


async def describe_deletions(
    survey: Survey, kind: ResourceType, name: str, changes: Changes, *, to_controllers: bool
) -> str:
    """Return what the changes can delete, or "" if they delete nothing.

    Raises BrokerError if they are invalid. If the current values cannot be read, the changes are
    assumed to delete records. That includes a controller, which does not know the brokers' files.
    """
    unlimited = (ConfigOperation.SET, "-1")
    keys = sorted(key for key in changes.keys() & _KEYS.get(kind, ()) if changes[key] != unlimited)
    if not keys:
        return ""
    await survey.admin.alter_configs(kind, name, changes, validate_only=True)
    if not to_controllers:
        with suppress(ClientError):
            if kind is ResourceType.TOPIC:
                return await _of_topic(survey, name, changes)
            keys = await _deleting_defaults(survey, name, {key: changes[key] for key in keys})
    topics = name if kind is ResourceType.TOPIC else "each topic that inherits it"
    return f"Changing {', '.join(keys)} can delete records of {topics}." if keys else ""


async def _of_topic(survey: Survey, name: str, changes: Changes) -> str:
    async def describe_broker() -> _Entries:
        brokers = await list_brokers(survey)
        return await _describe(survey, min(brokers, key=lambda each: each.is_fenced).node_id)

    own = ConfigSource.DYNAMIC_TOPIC_CONFIG
    entries = await survey.admin.describe_configs(ResourceType.TOPIC, name, keys=_STRICTEST)
    new = {key: await _new(entry, own, changes, describe_broker) for key, entry in entries.items()}
    return " ".join(
        f"{key}: {effect.text}"
        for key, entry in sorted(entries.items())
        if new[key] != entry.value
        for effect in effects(new | {key: entry.value}, key, new[key])
        if effect.deletes
    )


async def _deleting_defaults(survey: Survey, name: str, changes: Changes) -> list[str]:
    """Return the keys whose change can delete records on the broker `name`, or else on any one."""
    own = ConfigSource.DYNAMIC_BROKER_CONFIG if name else ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG
    brokers = [each for each in await list_brokers(survey) if not name or each.node_id == int(name)]
    if any(each.is_fenced for each in brokers):
        return list(changes)
    deleting = set()
    for broker in brokers:
        describe = partial(_describe, survey, broker.node_id)
        entries = await describe()
        for key in changes:
            entry, topic_key = entries[key], key.removeprefix("log.")
            old = entry.value
            if old is None:
                old = await inherited_value(entry, describe, own)
            new = await _new(entry, own, changes, describe)
            if any(each.deletes for each in effects(_STRICTEST | {topic_key: old}, topic_key, new)):
                deleting.add(key)
    return sorted(deleting)


async def _describe(survey: Survey, broker_id: int) -> _Entries:
    describe = partial(survey.admin.describe_configs, ResourceType.BROKER, broker_id)
    return await survey.request(lambda ms: describe(timeout_ms=ms), broker_id)


async def _new(
    entry: ConfigEntry,
    own: ConfigSource,
    changes: Changes,
    describe_broker: Callable[[], Awaitable[_Entries]],
) -> str | None:
    """Return the value that a config will have, or None if that is an unknown default."""
    match changes.get(entry.name, "unchanged"):
        case None if entry.source is own or entry.value is None:
            return await inherited_value(entry, describe_broker, own)
        case operation, value:
            key = entry.name.removeprefix("log.")  # A broker's key has the type of the topic's.
            held = next((text for _, text, source in entry.synonyms if source is own), None)
            stored = {} if held is None else {key: held}
            alteration = key, operation, value
            return apply_operations(stored, [alteration], TopicSettings.declarations)[key]
        case _:
            return entry.value
