"""Retries lookups on a registry node that has not replicated a new schema yet.

Only the leader of a registry cluster writes. The other nodes serve reads from their own copy and
respond with "not found" until it catches up, even for a schema that was just registered through
them.
"""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable
from itertools import count
from typing import Final

from minikafka.channel.backoff import Backoff
from minikafka.runtime.entropy import random_source
from minikafka_client.errors import SchemaRegistryError

_NOT_FOUND: Final = (40401, 40402, 40403)
_FAILED_WAITS_PER_MINUTE: Final = 3


def is_not_found(error: SchemaRegistryError) -> bool:
    """Return whether the registry reported an unknown subject, version or schema.

    A 404 without one of these error codes means that the URL is wrong.
    """
    return error.error_code in _NOT_FOUND


class LagAllowance:
    """Retries registry lookups that fail with "not found", and limits how often it waits to do so.

    Records in another format can look like thousands of unknown schema ids. To keep them from
    stalling a consumer, only a few lookups per minute may wait and still fail. After that, each
    registry node is queried once without waiting.
    """

    def __init__(self, max_lag_s: float, node_count: int) -> None:
        self._max_lag_s = max_lag_s
        self._node_count = node_count
        self._failed_waits = deque([-math.inf] * _FAILED_WAITS_PER_MINUTE, _FAILED_WAITS_PER_MINUTE)

    async def retry_not_found[T](
        self, ask: Callable[[], Awaitable[T]], *, is_new: bool = True
    ) -> T:
        """Return the result of the schema registry lookup `ask()`, retrying "not found" errors for
        up to `max_lag_s`.

        If `is_new` is False (the same lookup has failed before), or if too many recent lookups have
        waited and still failed, each registry node is queried once without waiting. If all attempts
        fail, the last SchemaRegistryError is raised.
        """
        now = asyncio.get_running_loop().time
        waits = is_new and now() - self._failed_waits[0] > 60
        deadline = now() + (self._max_lag_s if waits else 0)
        backoff = Backoff(random_source(), 50, 500)
        for attempt in count(1):
            is_last = attempt >= self._node_count and now() >= deadline
            try:
                return await ask()
            except SchemaRegistryError as error:
                if not is_not_found(error):
                    raise
                if is_last:
                    if waits:
                        self._failed_waits.append(now())
                    raise
            if attempt >= self._node_count:
                await asyncio.sleep(min(backoff.next_delay_s(), max(0, deadline - now())))
        raise AssertionError("count() does not end")
