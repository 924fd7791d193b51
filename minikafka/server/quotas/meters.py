"""Tracks the usage of all clients for one type of quota, like Kafka's ClientQuotaManager."""

from collections import OrderedDict
from collections.abc import Callable
from typing import Final, Generic, TypeVar

from minikafka.server.quotas.lookup import QuotaGroup, Quotas, find_quota
from minikafka.server.quotas.rates import Rate, TokenBucket, Window

M = TypeVar("M", Rate, TokenBucket)

METERS_MAX: Final = 20_000
"""The maximum number of meters. Beyond it, the least recently used meter is discarded."""


class Meters(Generic[M]):
    """Keeps a meter for each group of clients that has recently used the quota named `key`."""

    __slots__ = ("_key", "_meters", "_new_meter", "window")

    def __init__(self, key: str, new_meter: Callable[[Window], M], window: Window) -> None:
        self.window = window
        self._key = key
        self._new_meter: Callable[[Window], M] = new_meter
        self._meters: OrderedDict[QuotaGroup, M] = OrderedDict()  # Least recently used first.

    def __len__(self) -> int:
        return len(self._meters)

    def clear(self) -> None:
        """Discard the recorded usage of all clients."""
        self._meters.clear()

    def of(self, quotas: Quotas, user: str, client_id: str, now_ms: int) -> tuple[M, float] | None:
        """Return a client's meter and its limit per second, or None if the client has no quota."""
        quota = find_quota(quotas, self._key, user, client_id)
        if quota is None:
            return None
        meters = self._meters
        if quota.group in meters:
            meters.move_to_end(quota.group)
        else:
            while meters and (
                len(meters) >= METERS_MAX or next(iter(meters.values())).is_idle(now_ms)
            ):
                meters.popitem(last=False)
            meters[quota.group] = self._new_meter(self.window)
        return meters[quota.group], quota.limit
