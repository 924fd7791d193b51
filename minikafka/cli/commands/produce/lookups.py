"""Looks up what `minikafka produce` checks before it copies records, if the brokers tell."""

from __future__ import annotations

from typing import Final

import minikafka_client
from minikafka.cli.connecting.client_configs import Arguments, admin_arguments
from minikafka_client import ClientError

_TIMEOUT_MS: Final = 5_000


class Lookups:
    """Asks about topics with one admin client, which connects at the first lookup."""

    def __init__(self, bootstrap: str, arguments: Arguments) -> None:
        self._bootstrap, self._arguments = bootstrap, arguments
        self._admin: minikafka_client.Admin | None = None

    async def close(self) -> None:
        if self._admin is not None:
            await self._admin.close()

    async def topic_configs(self, topic: str) -> dict[str, str | None]:
        """Return a topic's configs, or none if that fails. A producer may lack DESCRIBE_CONFIGS."""
        try:
            admin, kind = await self._started(), minikafka_client.ResourceType.TOPIC
            found = await admin.describe_configs(kind, topic, timeout_ms=_TIMEOUT_MS)
        except ClientError:
            return {}
        return {key: entry.value for key, entry in found.items()}

    async def partition_count(self, topic: str) -> int | None:
        """Return a topic's number of partitions, or None if that fails. No topic is created."""
        try:
            admin = await self._started()
            found = (await admin.describe_topics([topic], timeout_ms=_TIMEOUT_MS))[topic]
        except ClientError:
            return None
        return None if isinstance(found, ClientError) else len(found.partitions)

    async def _started(self) -> minikafka_client.Admin:
        if self._admin is None:
            # The SDK imports its admin client on first use, and most runs do not need it.
            self._admin = minikafka_client.Admin(
                self._bootstrap, **admin_arguments(self._arguments)
            )
        await self._admin.start()
        return self._admin
