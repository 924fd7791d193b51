"""Sends requests to several brokers concurrently, so that one hung broker cannot stall the
console.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, Final

from minikafka.runtime.tasks import Scope
from minikafka_client import BrokerError, ClientError

_WAIT_S: Final = 1.0
_HEAD_START_S: Final = 0.3


class BrokerCalls:
    """Sends concurrent requests to brokers and tracks which brokers are unresponsive.

    An unresponsive broker still receives requests, but callers do not wait for its responses.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self.silent: dict[int, asyncio.Task[Any]] = {}
        """Maps each unresponsive broker to a pending request, whose outcome will show whether the
        broker has recovered.
        """
        self.failed: set[int] = set()
        """The brokers whose last request ended without a response. Unlike `silent`, this set
        excludes a broker that is merely slow.
        """

    async def each[T](
        self, ids: Iterable[int], call: Callable[[int], Awaitable[T]]
    ) -> dict[int, T]:
        """Send a request to the given brokers concurrently, and return the successful responses
        that arrive within one second, by broker id.

        Do not wait for brokers that are already known to be unresponsive, and skip those whose
        previous request is still pending.
        """
        found: dict[int, T] = {}

        async def ask(broker: int) -> None:
            try:
                found[broker] = await call(broker)
            except ClientError as error:
                if not isinstance(error, BrokerError):
                    self.silent[broker] = tasks[broker]
                    self.failed.add(broker)
                    return
            self.failed.discard(broker)
            self.silent.pop(broker, None)

        due = [each for each in ids if each not in self.silent or self.silent[each].done()]
        tasks = {broker: self._scope.spawn(ask(broker), f"broker {broker}") for broker in due}
        awaited = [task for broker, task in tasks.items() if broker not in self.silent]
        self.silent |= {broker: tasks[broker] for broker in due if broker in self.silent}
        if awaited:
            await asyncio.wait(awaited, timeout=_WAIT_S)
        self.silent |= {broker: task for broker, task in tasks.items() if not task.done()}
        return dict(found)

    async def first[T](
        self, ids: Sequence[int], call: Callable[[int], Awaitable[T]]
    ) -> tuple[int, T]:
        """Return the id and the response of the first broker that responds successfully.

        The other brokers are called only if the first broker in `ids` fails or is slow. If all
        calls fail, raises the last ClientError.
        """
        answers: list[tuple[int, T]] = []
        errors: list[ClientError] = []

        async def ask(broker: int) -> None:
            try:
                answers.append((broker, await call(broker)))
            except ClientError as error:
                errors.append(error)

        pending = {self._scope.spawn(ask(ids[0]), f"broker {ids[0]}")}
        _, pending = await asyncio.wait(pending, timeout=_HEAD_START_S)
        if not answers:
            pending |= {self._scope.spawn(ask(each), f"broker {each}") for each in ids[1:]}
        while pending and not answers:
            _, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
        if not answers:
            raise errors[-1]
        return answers[0]
