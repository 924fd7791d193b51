"""Stops a running serializer once its schema is deleted or its subject requires encryption.

The serializer does not look its schema up again instead, because that could register a version that
somebody has just deleted, or change the schema of a running program.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from typing import Final
from weakref import WeakKeyDictionary, WeakValueDictionary

from minikafka_client.cluster.lifetime import Lifetime
from minikafka_client.errors import ConfigError, SchemaRegistryError

_INTERVAL_S: Final = 60.0


class Check:
    """Follows one reason to refuse writing. `ask` returns that reason, or an empty string.

    A registry node that lags or restarts gives wrong answers, so an answer counts only when the
    next one repeats it. If `is_urgent`, a refusal counts at once.
    """

    def __init__(self, ask: Callable[[], Awaitable[str]], *, is_urgent: bool = False) -> None:
        self.refusal = self._previous = ""
        self._ask = ask
        self._is_urgent = is_urgent

    async def repeat(self) -> None:
        """Ask again. The refusal stays as it is if that fails, and a retriable error is raised."""
        try:
            answer = await self._ask()
        except SchemaRegistryError as error:
            if error.retriable:
                raise
            return
        if answer == self._previous or (answer and self._is_urgent):
            self.refusal = answer
        self._previous = answer


class WritePermit:
    """Says whether a serializer may still write with its schema."""

    def __init__(self, *checks: Check) -> None:
        self._checks = checks
        self._refusal = ""

    def require(self) -> None:
        """Raise ConfigError if writing is refused. Any thread may call this method."""
        if refusal := self._refusal:
            raise ConfigError(refusal)

    async def renew(self) -> None:
        for check in self._checks:
            await check.repeat()
            self._refusal = next((each.refusal for each in self._checks if each.refusal), "")


class Rechecks:
    """Renews a registry client's permits in the event loop of the serializers that hold them.

    A client may outlive a loop, be inherited by a forked child, or serve the blocking clients'
    thread. No loop can therefore rely on another one's timer, or wait for its task.
    """

    def __init__(self, client: Lifetime) -> None:
        self._client = client
        self._by_loop = WeakKeyDictionary[asyncio.AbstractEventLoop, _Rounds]()

    def keep(self, key: Hashable, permit: WritePermit) -> WritePermit:
        """Return the permit that is in use for `key`, or else start to renew `permit`."""
        rounds = self._by_loop.setdefault(asyncio.get_running_loop(), _Rounds(self._client))
        return rounds.keep(key, permit)

    async def close(self) -> None:
        """Cancel this loop's round. That of another loop ends after its current permit."""
        if rounds := self._by_loop.get(asyncio.get_running_loop()):
            await rounds.scope.close()


class _Rounds:
    """Renews permits once a minute. It takes one at a time, so many topics cause no burst."""

    def __init__(self, client: Lifetime) -> None:
        self.scope = Lifetime().scope
        self._client = client
        # The references are weak, because a producer does not tell its serializers when it closes.
        self._permits = WeakValueDictionary[Hashable, WritePermit]()
        self._is_running = False

    def keep(self, key: Hashable, permit: WritePermit) -> WritePermit:
        permit = self._permits.setdefault(key, permit)
        if not self._is_running:
            self._schedule()
        return permit

    def _schedule(self) -> None:
        self._is_running = bool(self._permits) and not self._client.closed
        if self._is_running:
            asyncio.get_running_loop().call_later(_INTERVAL_S, self._start)

    def _start(self) -> None:
        if not self._client.closed:
            task = self.scope.spawn(self._renew_all(), "check the schemas")
            task.add_done_callback(lambda _: self._schedule())

    async def _renew_all(self) -> None:
        """An outage ends the round, so it is logged only once. The next round goes on there."""
        for key in list(self._permits):
            if not self._client.closed and (permit := self._permits.pop(key, None)):
                self._permits[key] = permit
                await permit.renew()
