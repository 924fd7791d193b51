"""Notifies a node's components when its dynamic broker configs change (KIP-226)."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from minikafka.server.metadata.image import BROKER_RESOURCE
from minikafka.server.raft_runtime.inspection import stored_broker_configs
from minikafka.server.raft_runtime.storage import METADATA_LOG
from minikafka.server.settings.dynamic import describe_ignored_min_isr, settings_in_effect
from minikafka.server.settings.topic import describe_kept_records

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.runtime.disk import Disk
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.settings")


def stored_settings(own: BrokerSettings, disk: Disk) -> BrokerSettings:
    """Return a node's settings with the dynamic configs that it knew when it last stopped."""
    directory = f"{own.metadata_directory}/{METADATA_LOG}"
    configs = stored_broker_configs(disk, directory)
    return settings_in_effect(own, configs.get("", {}), configs.get(str(own.node_id), {})).settings


class DynamicBrokerConfig:
    """Combines this node's static settings with its dynamic broker configs, and passes the result
    to the components that have subscribed with `follow`.

    `has_caught_up` returns whether the node has replayed the metadata from before its startup.
    """

    def __init__(
        self, settings: BrokerSettings, image: MetadataImage, has_caught_up: Callable[[], bool]
    ) -> None:
        self._own = settings
        self._image = image
        self._followers: list[Callable[[BrokerSettings], None]] = []
        # This caches (dynamic configs, resulting settings), so that the configs are not parsed
        # again for each callback at startup.
        self._last: tuple[object, BrokerSettings] | None = None
        self._assumed: BrokerSettings | None = None
        self._has_caught_up = has_caught_up
        self._stored_min_isr: str | None = None

    def assume(self, settings: BrokerSettings) -> None:
        """Use `settings` until the node has caught up, instead of replaying older configs."""
        self._assumed = settings

    def follow(self, reconfigure: Callable[[BrokerSettings], None]) -> None:
        """Call `reconfigure` with the node's effective settings now, and again whenever its dynamic
        broker configs change.
        """
        self._followers.append(reconfigure)
        reconfigure(self._current())

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Pass the node's new settings to all subscribed components if a committed metadata change
        affects the dynamic configs of this broker or the cluster-wide defaults.
        """
        names = ("", str(self._own.node_id))
        has_changed = any((BROKER_RESOURCE, name) in delta.changed_configs for name in names)
        if self._assumed is not None and self._has_caught_up():
            self._assumed, has_changed = None, True
        if has_changed:
            settings = self._current()
            for reconfigure in self._followers:
                reconfigure(settings)
        if self._has_caught_up():  # Until then, the stored value may be an outdated one.
            self._warn_of_ignored_min_isr()

    def _warn_of_ignored_min_isr(self) -> None:
        configs = self._image.cluster_configs
        before, self._stored_min_isr = self._stored_min_isr, configs.get("min.insync.replicas")
        if self._stored_min_isr == before:
            return
        stored = settings_in_effect(self._own, configs, {}).settings.min_insync_replicas
        if found := describe_ignored_min_isr(self._own.min_insync_replicas, stored):
            logger.warning("this node's %s. %s", *found)

    def _current(self) -> BrokerSettings:
        if self._assumed is not None:
            return self._assumed
        image = self._image
        configs = dict(image.cluster_configs), dict(image.broker_configs(self._own.node_id))
        if self._last is not None and self._last[0] == configs:
            return self._last[1]
        found = settings_in_effect(self._own, *configs)
        self._last = configs, found.settings
        if found.ignored:
            logger.error(
                "this node cannot apply these dynamic configs and ignores them: %s%s",
                ", ".join(found.ignored),
                describe_kept_records(configs[0] | configs[1]),
            )
        return found.settings
