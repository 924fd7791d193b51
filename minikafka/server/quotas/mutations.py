"""Enforces `controller_mutation_rate`, which limits partition creation and deletion (KIP-599)."""

from typing import Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.quotas.rates import TokenBucket

STRICT_SINCE: Final[dict[int, int]] = {
    ApiKey.CREATE_TOPICS: 6,
    ApiKey.DELETE_TOPICS: 5,
    ApiKey.CREATE_PARTITIONS: 3,
}
"""Maps each API that has a mutation quota to the first version of that API that can return
`THROTTLING_QUOTA_EXCEEDED`.
"""


class MutationQuota:
    """Applies a client's quota for creating and deleting partitions to one request.

    A strict quota rejects changes while the client's token bucket is overdrawn. A non-strict quota
    accepts the changes and only throttles the client.
    """

    __slots__ = ("_bucket", "_is_strict", "_limit", "_must_wait", "_now_ms")

    def __init__(self, bucket: TokenBucket, limit: float, now_ms: int, *, is_strict: bool) -> None:
        self._bucket = bucket
        self._limit = limit
        self._now_ms = now_ms
        self._is_strict = is_strict
        self._must_wait = False

    def charge(self, partition_count: int) -> None:
        """Charge the client's quota for the partitions of one topic that are being created or
        deleted.

        Raises `THROTTLING_QUOTA_EXCEEDED` if the quota is strict and already exceeded.
        """
        if self._is_strict and self._bucket.throttle_time_ms(self._limit, self._now_ms):
            self._must_wait = True
            raise KafkaError(
                ErrorCode.THROTTLING_QUOTA_EXCEEDED, ErrorCode.THROTTLING_QUOTA_EXCEEDED.message
            )
        self._bucket.record(partition_count, self._limit, self._now_ms)
        self._must_wait |= not self._is_strict

    def throttle_time_ms(self, now_ms: int) -> int:
        """Return the throttle time for the response to a request that creates or deletes
        partitions.

        If the quota is strict, which means that it rejects excess changes, the time is 0 unless a
        change in this request was rejected.
        """
        return self._bucket.throttle_time_ms(self._limit, now_ms) if self._must_wait else 0
