"""The configs in effect for a group (ConfigResource GROUP): its own, else the broker's."""

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from minikafka.server.settings.broker import BrokerSettings, DynamicConfigs
from minikafka.server.settings.resources import group_value, limits

_MAX_REMEMBERED = 1000


class ConfigSource(DynamicConfigs, Protocol):
    """The configs that the metadata has."""

    def group_configs(self, group_id: str) -> Mapping[str, str]:
        """Those of one group."""


class DeliveryConfig(NamedTuple):
    """How the leader of a partition hands its records to a share group (KIP-932)."""

    record_lock_duration_ms: int
    delivery_count_limit: int
    partition_max_record_locks: int
    renew_acknowledge_enable: bool
    read_committed: bool
    auto_offset_reset: str
    """`earliest`, `latest` or `by_duration:` and an ISO 8601 duration."""


class GroupConfigs:
    """Looks values up where they are: a change is in force with the next request."""

    __slots__ = ("_broker", "_deliveries", "_source")

    def __init__(self, broker: BrokerSettings, source: ConfigSource) -> None:
        self._broker = broker
        self._source = source
        # By the own configs that they come of: resolving is a tenth of a share fetch.
        self._deliveries: dict[tuple[tuple[str, str], ...], DeliveryConfig] = {}

    def number(self, group_id: str, key: str) -> int:
        """The value of a group's `key`, whose default is the broker's `group.KEY`.

        One that was set under other limits of the broker counts as the nearest that is allowed
        today.
        """
        broker = self._broker
        text = self._source.group_configs(group_id).get(key)
        if text is None:
            return int(broker.value(f"group.{key}", self._source))
        value = int(text)
        lowest, highest = limits(key)
        if highest is not None:
            value = min(value, broker.value(highest))
        return value if lowest is None else max(value, int(broker.value(lowest)))

    def delivery(self, group_id: str) -> DeliveryConfig:
        """What holds for a share group."""
        own = self._source.group_configs(group_id)
        texts = tuple(own.items())
        if texts in self._deliveries:
            return self._deliveries[texts]
        if len(self._deliveries) >= _MAX_REMEMBERED:
            self._deliveries.clear()
        broker = self._broker
        config = self._deliveries[texts] = DeliveryConfig(
            self.number(group_id, "share.record.lock.duration.ms"),
            self.number(group_id, "share.delivery.count.limit"),
            self.number(group_id, "share.partition.max.record.locks"),
            group_value("share.renew.acknowledge.enable", own, broker),
            group_value("share.isolation.level", own, broker) == "read_committed",
            group_value("share.auto.offset.reset", own, broker),
        )
        return config
