"""One look at a cluster of which parts may be down: what answers is kept, the rest is named."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from typing import Final, NamedTuple, TypeVar

from minikafka_client import Admin, BrokerError, ClientError, Timeout

K = TypeVar("K")
T = TypeVar("T")

DEFAULT_TIMEOUT_S: Final = 5.0
_AGAIN_S: Final = 0.05
_AT_ONCE: Final = 32
"""Questions in flight: enough to hide the round trips, too few to hold up a broker's clients."""


class Gap(NamedTuple):
    """Something that could not be had, such as `broker 3`, `orders-2` or `group billing`.

    `error` is what the client raised, None if it was not asked because no answer could come.
    """

    subject: str
    reason: str
    error: ClientError | None = None

    def __str__(self) -> str:
        return f"{self.subject}: {self.reason}"


class Survey:
    """Owns the gaps of one look, and which brokers have not answered in it.

    Each question has `timeout_s`. A broker that lets one pass is not asked again, so that it costs
    that time once, however many questions follow.
    """

    def __init__(self, admin: Admin, timeout_s: float = DEFAULT_TIMEOUT_S) -> None:
        self.admin = admin
        self.timeout_ms = timeout_s * 1000
        self.silent_brokers: set[int] = set()
        self._gaps: dict[str, Gap] = {}

    @property
    def gaps(self) -> list[Gap]:
        """What is missing so far: each subject once, with its first reason."""
        return list(self._gaps.values())

    def aside(self) -> Survey:
        """A survey with gaps of its own, for what the whole can do without."""
        other = Survey(self.admin, self.timeout_ms / 1000)
        other.silent_brokers = set(self.silent_brokers)
        return other

    def miss(self, subject: str, why: str | ClientError) -> None:
        """Note a gap."""
        if isinstance(why, str):
            gap = Gap(subject, why)
        else:
            gap = Gap(subject, str(why).removeprefix(f"{subject}: "), why)
        self._gaps.setdefault(subject, gap)

    def note_silence(self, broker_id: int, error: ClientError) -> None:
        """Ask this broker no more if the error says that it has not answered at all."""
        if isinstance(error, Timeout) and not isinstance(error.__cause__, BrokerError):
            self.silent_brokers.add(broker_id)

    async def until(self, is_seen: Callable[[], Awaitable[bool]]) -> bool:
        """Ask again until the answer is yes, or for the timeout: brokers hear of changes late."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self.timeout_ms / 1000
        while not await is_seen():
            if loop.time() >= deadline:
                return False
            await asyncio.sleep(_AGAIN_S)
        return True

    async def ask(self, subject: str, call: Callable[[float], Awaitable[T]]) -> T | None:
        """What `call(timeout_ms)` returns; None and a gap if it raises ClientError."""
        try:
            return await call(self.timeout_ms)
        except ClientError as error:
            self.miss(subject, error)
            return None

    async def each(
        self,
        items: Iterable[K],
        subject_of: Callable[[K], str],
        call: Callable[[K, float], Awaitable[T]],
    ) -> dict[K, T]:
        """What `call(item, timeout_ms)` returns, in the order of the items; the others are gaps.

        Several are asked at once, and one fewer after each timeout: when thousands of them wait
        for the same dead broker, the whole still ends in the time of a few.
        """
        wanted = list(dict.fromkeys(items))
        waiting = deque(wanted)
        found: dict[K, T] = {}

        async def work() -> None:
            while waiting:
                item = waiting.popleft()
                try:
                    found[item] = await call(item, self.timeout_ms)
                except ClientError as error:
                    self.miss(subject_of(item), error)
                    if isinstance(error, Timeout):
                        return

        await asyncio.gather(*(work() for _ in wanted[:_AT_ONCE]))
        for item in waiting:
            self.miss(subject_of(item), "not asked, after too many others had no answer")
        return {item: found[item] for item in wanted if item in found}

    async def each_broker(
        self, broker_ids: Iterable[int], call: Callable[[int, float], Awaitable[T]]
    ) -> dict[int, T]:
        """As `each`, for questions that one broker alone can answer."""

        async def ask(broker_id: int, timeout_ms: float) -> T:
            try:
                return await call(broker_id, timeout_ms)
            except ClientError as error:
                self.note_silence(broker_id, error)
                raise

        asked = []
        for broker_id in broker_ids:
            if broker_id in self.silent_brokers:
                self.miss(f"broker {broker_id}", "does not answer")
            else:
                asked.append(broker_id)
        return await self.each(asked, "broker {}".format, ask)
