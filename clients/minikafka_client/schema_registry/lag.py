"""Patience with a registry node that does not have a new schema yet.

Only the leader of a registry writes. The other nodes answer reads from their own copy, and say
"not found" until that has caught up, also of what was registered through them a moment ago.
"""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable
from itertools import count
from typing import Final, TypeVar

from minikafka.channel.backoff import Backoff
from minikafka.runtime.entropy import random_source
from minikafka_client.errors import SchemaRegistryError

T = TypeVar("T")

_NOT_FOUND: Final = (40401, 40402, 40403)
_VAIN_WAITS_PER_MINUTE: Final = 3


def is_not_found(error: SchemaRegistryError) -> bool:
    """Of a subject, version or schema. A bare 404 means a wrong URL, which is no record's fault."""
    return error.error_code in _NOT_FOUND


class LagAllowance:
    """Repeats a question that is answered with "not found", and knows when that was in vain.

    Records of another format can look like thousands of unknown ids. So that they do not stall a
    consumer, only a few waits in a minute may be in vain; after them each node is asked once.
    """

    def __init__(self, max_lag_s: float, node_count: int) -> None:
        self._max_lag_s = max_lag_s
        self._node_count = node_count
        self._in_vain = deque([-math.inf] * _VAIN_WAITS_PER_MINUTE, _VAIN_WAITS_PER_MINUTE)

    async def wait_out(self, ask: Callable[[], Awaitable[T]], *, is_new: bool = True) -> T:
        """What `ask` returns, or its last SchemaRegistryError. Only new questions are waited on."""
        now = asyncio.get_running_loop().time
        waits = is_new and now() - self._in_vain[0] > 60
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
                        self._in_vain.append(now())
                    raise
            if attempt >= self._node_count:
                await asyncio.sleep(min(backoff.next_delay_s(), max(0, deadline - now())))
        raise AssertionError("count() does not end")
