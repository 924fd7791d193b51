"""The configs in effect for a group (ConfigResource GROUP): its own, else the broker's."""

from collections.abc import Mapping
from typing import NamedTuple, Protocol

from minikafka.settings.broker import BrokerSettings, DynamicConfigs
from minikafka.settings.resources import group_value, limits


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

    __slots__ = ("_broker", "_default_delivery", "_source")

    def __init__(self, broker: BrokerSettings, source: ConfigSource) -> None:
        self._broker = broker
        self._source = source
        self._default_delivery: DeliveryConfig | None = None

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
        if not own and self._default_delivery is not None:
            return self._default_delivery
        broker = self._broker
        config = DeliveryConfig(
            self.number(group_id, "share.record.lock.duration.ms"),
            self.number(group_id, "share.delivery.count.limit"),
            self.number(group_id, "share.partition.max.record.locks"),
            group_value("share.renew.acknowledge.enable", own, broker),
            group_value("share.isolation.level", own, broker) == "read_committed",
            group_value("share.auto.offset.reset", own, broker),
        )
        if not own:
            self._default_delivery = config
        return config
