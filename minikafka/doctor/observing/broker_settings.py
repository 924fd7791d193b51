"""Reconstructs the settings of running brokers from DescribeConfigs, without their secrets."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.declare import SettingError
from minikafka_client import ConfigEntry, ConfigSource, ResourceType

if TYPE_CHECKING:
    from minikafka.operations import Survey


async def observe_broker_settings(survey: Survey, node_ids: Sequence[int]) -> list[BrokerSettings]:
    """Return the settings of the given brokers.

    A broker of Apache Kafka is left out if it has settings that minikafka rejects, or if it hides
    an expected OAuth claim, which would then seem to be missing.
    """
    described = await survey.each_broker(
        node_ids,
        lambda node_id, ms: survey.admin.describe_configs(
            ResourceType.BROKER, node_id, timeout_ms=ms
        ),
    )
    return [found for each in described.values() if (found := _settings_of(each)) is not None]


def _settings_of(configs: Mapping[str, ConfigEntry]) -> BrokerSettings | None:
    given = {k: e.value for k, e in configs.items() if e.source is not ConfigSource.DEFAULT_CONFIG}
    if any(".oauthbearer.expected." in key and value is None for key, value in given.items()):
        return None
    try:
        return BrokerSettings.parse({k: value for k, value in given.items() if value is not None})
    except SettingError:
        return None
