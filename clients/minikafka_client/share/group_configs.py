"""Reads a share group's configs and offsets, and sets the config for the `start` option."""

from __future__ import annotations

import asyncio
from typing import Final

from minikafka_client.admin.configs import ConfigAdmin
from minikafka_client.admin.share_groups import ShareGroupAdmin
from minikafka_client.admin.types import ResourceType
from minikafka_client.cluster import Cluster
from minikafka_client.errors import AuthorizationError, NotConnected

_RESET: Final = "share.auto.offset.reset"
_POLL_INTERVAL_S: Final = 0.02


class GroupConfigs(ConfigAdmin, ShareGroupAdmin):
    """The admin methods that a share consumer calls over its own connections."""

    def __init__(self, cluster: Cluster, group: str) -> None:
        self._cluster, self._group, self._closed = cluster, group, False

    async def set_start(self, start: str, deadline: float) -> None:
        """Set the group's `share.auto.offset.reset`, and wait until every broker reports it.

        A broker that has not seen the change would start the group at the end of the log.
        """
        try:
            if await self._start_at(None, deadline) != start:
                timeout_ms = self._broker_ms(deadline)
                await self.alter_configs(
                    ResourceType.GROUP, self._group, {_RESET: start}, timeout_ms=timeout_ms
                )
        except AuthorizationError as error:
            error.add_note(
                f"The start option reads and sets the group's {_RESET}. Grant the client "
                "permission to do that, or omit the option."
            )
            raise
        for node_id in list(self._cluster.nodes):
            while await self._is_up(node_id, deadline):
                if await self._start_at(node_id, deadline) == start:
                    break
                await asyncio.sleep(_POLL_INTERVAL_S)

    async def _is_up(self, node_id: int, deadline: float) -> bool:
        """Return whether a broker is reachable.

        There is no need to wait for an offline broker, because it reads the latest configs before
        it serves requests again.
        """
        try:
            await self._cluster.channel(node_id, self._remaining(deadline))
        except NotConnected:
            return False
        return True

    async def _start_at(self, node_id: int | None, deadline: float) -> str | None:
        configs = await self._describe_configs(
            ResourceType.GROUP, self._group, [_RESET], deadline, node_id
        )
        return configs[_RESET].value if _RESET in configs else None
