"""How many partitions a request may create and delete: `controller_mutation_rate` (KIP-599)."""

from typing import Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.quotas.rates import TokenBucket

STRICT_SINCE: Final[dict[int, int]] = {
    ApiKey.CREATE_TOPICS: 6,
    ApiKey.DELETE_TOPICS: 5,
    ApiKey.CREATE_PARTITIONS: 3,
}
"""The APIs that are charged, and the version from which their clients know the error."""


class MutationQuota:
    """Of one request. A strict one refuses while the bucket is overdrawn; another is only told
    to wait.
    """

    __slots__ = ("_bucket", "_is_strict", "_limit", "_must_wait", "_now_ms")

    def __init__(self, bucket: TokenBucket, limit: float, now_ms: int, *, is_strict: bool) -> None:
        self._bucket = bucket
        self._limit = limit
        self._now_ms = now_ms
        self._is_strict = is_strict
        self._must_wait = False

    def charge(self, partition_count: int) -> None:
        """For one topic that is about to be changed. Raises KafkaError 89."""
        if self._is_strict and self._bucket.throttle_time_ms(self._limit, self._now_ms):
            self._must_wait = True
            raise KafkaError(
                ErrorCode.THROTTLING_QUOTA_EXCEEDED, ErrorCode.THROTTLING_QUOTA_EXCEEDED.message
            )
        self._bucket.record(partition_count, self._limit, self._now_ms)
        self._must_wait |= not self._is_strict

    def throttle_time_ms(self, now_ms: int) -> int:
        """For the response. A strict request that only overdraws the bucket need not wait."""
        return self._bucket.throttle_time_ms(self._limit, now_ms) if self._must_wait else 0
