"""Finds the value that a topic or a broker inherits once its own value is deleted."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Final

from minikafka.server.settings.topic import TopicSettings
from minikafka_client import ClientError, ConfigEntry, ConfigSource

_RETENTION_UNITS_MS: Final = {"log.retention.minutes": 60_000, "log.retention.hours": 3_600_000}
_UNLISTED_DEFAULTS: Final = {
    "log.retention.ms": _RETENTION_UNITS_MS,
    "retention.ms": _RETENTION_UNITS_MS,
    "segment.ms": {"log.roll.hours": 3_600_000},
    "segment.jitter.ms": {"log.roll.jitter.hours": 3_600_000},
    "flush.ms": {"log.flush.scheduler.interval.ms": 1},
}
"""The broker configs that can supply a default although DescribeConfigs need not list them as its
synonyms, with their units in milliseconds.
"""


async def inherited_value(
    entry: ConfigEntry,
    describe_broker: Callable[[], Awaitable[Mapping[str, ConfigEntry]]],
    own: ConfigSource = ConfigSource.DYNAMIC_TOPIC_CONFIG,
) -> str | None:
    """Return a config's value without the one from the source `own`, or None if it is unknown."""
    units_ms = _UNLISTED_DEFAULTS.get(entry.name, {})
    for name, value, source in entry.synonyms:
        if source is not own and name not in units_ms:
            return value
    if not units_ms:
        declared = TopicSettings.declarations.get(entry.name)
        return declared.default_text if declared else None
    with suppress(ClientError):
        configs = await describe_broker()
        for key, unit_ms in units_ms.items():
            if key in configs and (value := configs[key].value):
                return str(max(-1, int(value) * unit_ms))
    return None
