"""Tracks the usage of all clients for one type of quota, like Kafka's ClientQuotaManager."""

from collections import OrderedDict
from collections.abc import Callable
from typing import Final

from minikafka.server.quotas.lookup import QuotaGroup, Quotas, find_quota
from minikafka.server.quotas.rates import Rate, TokenBucket, Window

METERS_MAX: Final = 20_000
"""The maximum number of client groups whose usage is tracked for one type of quota. Beyond this
number, the usage of the least recently active group is discarded.
"""


class Meters[M: (Rate, TokenBucket)]:
    """Tracks the recent usage of one type of quota, such as `producer_byte_rate`, for each group of
    clients that shares a limit.
    """

    __slots__ = ("_key", "_meters", "_new_meter", "window")

    def __init__(self, key: str, new_meter: Callable[[Window], M], window: Window) -> None:
        self.window = window
        self._key = key
        self._new_meter: Callable[[Window], M] = new_meter
        self._meters: OrderedDict[QuotaGroup, M] = OrderedDict()  # Least recently used first.

    def __len__(self) -> int:
        return len(self._meters)

    def clear(self) -> None:
        self._meters.clear()

    def of(self, quotas: Quotas, user: str, client_id: str, now_ms: int) -> tuple[M, float] | None:
        """Return the object that measures a client's usage of this quota, together with the limit
        per second. Return None if the client has no such quota.
        """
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
