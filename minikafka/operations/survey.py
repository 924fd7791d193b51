"""One look at a cluster of which parts may be down: what answers is kept, the rest is named."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Final, NamedTuple, TypeVar

from minikafka.operations.roll_call import RollCall
from minikafka.runtime.tasks import Scope
from minikafka_client import Admin, BrokerError, ClientError, Timeout

K = TypeVar("K")
T = TypeVar("T")

DEFAULT_TIMEOUT_S: Final = 5.0
CONTROLLER: Final = -1
"""In the place of a broker's id, for a question that brokers hand on to the controller."""
_PATIENCE_S: Final = 60.0
"""The default of `default.api.timeout.ms`."""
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

    Each question has `timeout_s`. With a `roll_call` that holds only while a broker is absent: a
    cluster that is merely slow has a minute. A broker that lets its time pass is not asked again,
    so that it costs that time once, however many questions follow.
    """

    def __init__(
        self, admin: Admin, timeout_s: float = DEFAULT_TIMEOUT_S, roll_call: RollCall | None = None
    ) -> None:
        self.admin = admin
        self.timeout_s = timeout_s
        self.timeout_ms = 1000 * (timeout_s if roll_call is None else _PATIENCE_S)
        """For calls of the SDK; `answer` may end one sooner."""
        self._roll_call = roll_call
        self.silent_brokers: set[int] = set()
        self._gaps: dict[str, Gap] = {}

    @property
    def gaps(self) -> list[Gap]:
        """What is missing so far: each subject once, with its first reason."""
        return list(self._gaps.values())

    def aside(self) -> Survey:
        """A survey with gaps of its own, for what the whole can do without."""
        other = Survey(self.admin, self.timeout_s, self._roll_call)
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
        deadline = loop.time() + self.timeout_s
        while not await is_seen():
            if loop.time() >= deadline:
                return False
            await asyncio.sleep(_AGAIN_S)
        return True

    async def is_in_vain(self, waited_s: float) -> bool:
        """Whether it is time to give up on something that any broker may be holding up."""
        if waited_s < self.timeout_s:
            return False
        return 1000 * waited_s >= self.timeout_ms or await self._absence(None) is not None

    async def answer(self, call: Callable[[float], Awaitable[T]], of: int | None = None) -> T:
        """What `call(timeout_ms)` returns; `of` is who must answer, if that is known.

        Raises ClientError; Timeout also when the roll call shows that no answer will come.
        """
        if self._roll_call is None:
            return await call(self.timeout_ms)

        async def ask() -> T:
            return await call(self.timeout_ms)

        scope = Scope("survey", lambda name, error: None)  # `result` raises it
        try:
            asking: asyncio.Task[T] = scope.spawn(ask(), "question")
            watching = scope.spawn(self._until_absent(of, self._roll_call.timeout_s), "roll call")
            await asyncio.wait((asking, watching), return_when=asyncio.FIRST_COMPLETED)
            if not asking.done():
                raise Timeout(f"no answer in time: {watching.result()}")
            return asking.result()
        finally:
            await scope.close()

    async def _until_absent(self, of: int | None, roll_call_s: float) -> str:
        await asyncio.sleep(self.timeout_s - roll_call_s)
        while True:
            absence, _ = await asyncio.gather(self._absence(of), asyncio.sleep(roll_call_s))
            if absence is not None:
                return absence

    async def _absence(self, of: int | None) -> str | None:
        """Who is missing for an answer, while others give theirs."""
        absent = None if self._roll_call is None else await self._roll_call.absent()
        if absent is None:
            return None
        if of == CONTROLLER:
            return "the controller is silent"
        for broker_ids, state in ((absent.silent, "silent"), (absent.fenced, "down")):
            if missing := [each for each in sorted(broker_ids) if of in (None, each)]:
                return f"broker {missing[0]} is {state}"
        return None

    async def ask(
        self, subject: str, call: Callable[[float], Awaitable[T]], of: int | None = None
    ) -> T | None:
        """As `answer`, but None and a gap in the place of ClientError."""
        try:
            return await self.answer(call, of)
        except ClientError as error:
            self.miss(subject, error)
            return None

    async def each(
        self,
        items: Iterable[K],
        subject_of: Callable[[K], str],
        call: Callable[[K, float], Awaitable[T]],
        broker_of: Callable[[K], int | None] = lambda _: None,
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
                    found[item] = await self.answer(partial(call, item), broker_of(item))
                except ClientError as error:
                    self.miss(subject_of(item), error)
                    if (broker_id := broker_of(item)) is not None:
                        self.note_silence(broker_id, error)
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
        asked = []
        for broker_id in broker_ids:
            if broker_id in self.silent_brokers:
                self.miss(f"broker {broker_id}", "does not answer")
            else:
                asked.append(broker_id)
        return await self.each(asked, "broker {}".format, call, lambda broker_id: broker_id)
