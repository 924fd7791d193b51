"""A cache of cluster queries that all open pages share.

Queries run only when a request needs them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass
from typing import Any, Final, Generic, NamedTuple, TypeVar

from minikafka.console.asking import Refusal
from minikafka.console.watching.history import Recent
from minikafka.runtime.tasks import Scope
from minikafka_client import ClientError

T = TypeVar("T")

_KEPT: Final = 64
_ERROR_KEPT_S: Final = 0.5
_GLANCE_S: Final = 0.15
_PATIENCE_S: Final = 0.5
"""How long a request waits for a fresh result if an older result is available."""


class Question(NamedTuple, Generic[T]):
    """A cacheable query of the cluster.

    `good_for_s` returns how long a result stays valid, which is longer for results that are
    expensive for the brokers. If `outlives_changes` is true, the result stays cached when the user
    changes something.
    """

    key: Hashable
    ask: Callable[[], Awaitable[T]]
    good_for_s: Callable[[T], float]
    outlives_changes: bool = False


@dataclass
class _Reading:
    outlives_changes: bool
    value: Any = None
    error: ClientError | Refusal | None = None
    good_until_s: float = 0
    task: asyncio.Task[None] | None = None


class Readings:
    """Caches the latest result of each recent query and refreshes expired results in the
    background.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._now_s = asyncio.get_running_loop().time
        self._readings: Recent[Hashable, _Reading] = Recent(_KEPT)

    async def get(self, question: Question[T]) -> T:
        """Return the result of a query, or the previous result if the refresh is slow.

        Raises the query's ClientError or Refusal if it failed.
        """
        reading = self._renewed(question)
        assert reading.task is not None, "_renewed() has started the query"
        if not reading.task.done():
            is_first = reading.value is None and reading.error is None
            await asyncio.wait([reading.task], timeout=None if is_first else _PATIENCE_S)
        if reading.task.done():
            reading.task.result()
        if reading.error is not None:
            raise reading.error.with_traceback(None)
        value: T = reading.value
        return value

    def peek(self, question: Question[T]) -> T | None:
        """Return the cached result, or None, without waiting. Start a refresh if the result has
        expired.
        """
        value: T | None = self._renewed(question).value
        return value

    async def glance(self, question: Question[T]) -> T | None:
        """Wait briefly for a fresh result, then return the latest result or None."""
        reading = self._renewed(question)
        assert reading.task is not None, "_renewed() has started the query"
        await asyncio.wait([reading.task], timeout=_GLANCE_S)
        value: T | None = reading.value
        return value

    def forget(self) -> None:
        """Drop the cached results that a change by the user may have made stale."""
        self._readings.keep(lambda reading: reading.outlives_changes)

    def _renewed(self, question: Question[T]) -> _Reading:
        reading = self._readings.get(question.key, lambda: _Reading(question.outlives_changes))
        is_idle = reading.task is None or reading.task.done()
        if is_idle and self._now_s() >= reading.good_until_s:
            reading.task = self._scope.spawn(self._ask(question, reading), "reading")
        return reading

    async def _ask(self, question: Question[T], reading: _Reading) -> None:
        try:
            reading.value, reading.error = await question.ask(), None
        except (ClientError, Refusal) as error:
            reading.error, reading.good_until_s = error, self._now_s() + _ERROR_KEPT_S
        else:
            reading.good_until_s = self._now_s() + question.good_for_s(reading.value)
