"""Stops a running serializer once its schema is deleted or its subject requires encryption.

The serializer does not look its schema up again instead, because that could register a version that
somebody has just deleted, or change the schema of a running program.
"""

import asyncio
import weakref
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from minikafka_client.cluster.lifetime import Lifetime
from minikafka_client.errors import ConfigError, SchemaRegistryError

_INTERVAL_S: Final = 60.0


class WritePermit:
    """Holds the registry's latest answer to whether a serializer may write with its schema."""

    def __init__(self) -> None:
        self._refusal = ""

    def require(self) -> None:
        """Raise ConfigError if writing is refused. Any thread may call this method."""
        if self._refusal:
            raise ConfigError(self._refusal)

    def keep_checking(self, lifetime: Lifetime, ask: Callable[[], Awaitable[str]]) -> None:
        """Get the refusal from `ask` once a minute, until the client closes or the permit is
        dropped. While the registry fails, its last answer stands.
        """
        # A producer does not tell its serializers when it closes.
        reference = weakref.ref(self)

        def start() -> None:
            if (permit := reference()) is not None and not lifetime.closed:
                lifetime.spawn(permit._check(lifetime, ask), "check a schema")

        asyncio.get_running_loop().call_later(_INTERVAL_S, start)

    async def _check(self, lifetime: Lifetime, ask: Callable[[], Awaitable[str]]) -> None:
        try:
            with suppress(SchemaRegistryError):
                self._refusal = await ask()
        finally:
            self.keep_checking(lifetime, ask)
