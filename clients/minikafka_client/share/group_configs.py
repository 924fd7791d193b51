"""Reads a share group's configs and offsets, and sets the config for the `start` option."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from minikafka_client.admin.configs import ConfigAdmin
from minikafka_client.admin.share_groups import ShareGroupAdmin
from minikafka_client.admin.types import ResourceType
from minikafka_client.cluster import Cluster
from minikafka_client.errors import AuthorizationError, BrokerError, is_transient
from minikafka_client.share.settings import ShareSettings

logger = logging.getLogger(__name__)

DELIVERY_LIMIT: Final = "share.delivery.count.limit"
_RESET: Final = "share.auto.offset.reset"
_POLL_INTERVAL_S: Final = 0.05
_PROPAGATION_S: Final = 10.0
"""How long a broker may report another start before the consumer assumes that a different client
has changed the config again.
"""


class GroupConfigs(ConfigAdmin, ShareGroupAdmin):
    """The admin methods that a share consumer calls over its own connections."""

    def __init__(self, cluster: Cluster, settings: ShareSettings) -> None:
        self._cluster, self._closed = cluster, False
        self._group, self._start = settings.group, settings.start

    async def read(
        self, keys: list[str], deadline: float, node_id: int | None = None
    ) -> dict[str, str]:
        """Fetch the values of the share group's configs `keys`. Configs that the broker does not
        report are omitted.
        """
        backoff = self._cluster.backoff()
        while True:
            try:
                configs = await self._describe_configs(
                    ResourceType.GROUP, self._group, keys, deadline, node_id
                )
            except BrokerError as error:
                if not is_transient(error):
                    raise
                await self._cluster.pause(backoff, deadline, error)
            else:
                return {key: each.value for key, each in configs.items() if each.value is not None}

    async def set_start(self, deadline: float) -> None:
        """Set the group's `share.auto.offset.reset` config to the value of the consumer's `start`
        option.
        """
        backoff, replaced = self._cluster.backoff(), None
        try:
            while (stored := (await self.read([_RESET], deadline)).get(_RESET)) != self._start:
                replaced = stored
                try:
                    await self.alter_configs(
                        ResourceType.GROUP,
                        self._group,
                        {_RESET: self._start},
                        timeout_ms=self._broker_ms(deadline),
                    )
                except BrokerError as error:
                    if not is_transient(error):
                        raise
                    await self._cluster.pause(backoff, deadline, error)
                else:
                    break
        except AuthorizationError as error:
            error.add_note(
                f"The start option reads and sets the group's {_RESET}. Grant the client "
                "permission to do that, or omit the option."
            )
            raise
        if replaced is not None and self._start == "latest":  # The default is `latest` too.
            logger.warning(
                "this consumer's start or auto.offset.reset has changed %s of the group %s from %s "
                "to latest, so the group skips the existing records of partitions that it has not "
                "read yet: if that is not intended, omit the option and restore the setting",
                _RESET,
                self._group,
                replaced,
            )

    async def wait_for_start(self, node_id: int) -> None:
        """Wait until a broker reports that the group's `share.auto.offset.reset` equals the
        consumer's `start` option. Give up after about ten seconds.

        Call this before the first fetch from that broker, because a broker that still has the old
        value could start the group at the end of the log. Each broker is checked separately, so
        that an unresponsive one delays only its own partitions.
        """
        cluster = self._cluster
        for _ in range(int(_PROPAGATION_S / _POLL_INTERVAL_S)):
            timeout_s = cluster.config.request_timeout_s
            await cluster.channel(node_id, timeout_s)  # This fails at once if the broker is down.
            configs = await self.read([_RESET], cluster.deadline(timeout_s), node_id)
            if configs.get(_RESET) == self._start:
                return
            await asyncio.sleep(_POLL_INTERVAL_S)
