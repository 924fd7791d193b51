"""Per-topic counters for the produce and fetch traffic on a broker (Kafka: BrokerTopicMetrics).

Partitions have a `TopicTraffic` only if the node serves metrics.
"""

from dataclasses import dataclass
from typing import Final

from minikafka.protocol.errors import ErrorCode

# Like Kafka, count a request as failed only for errors that are unexpected in normal operation.
_EXPECTED_OF_PRODUCE: Final = (
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.MESSAGE_TOO_LARGE,
    ErrorCode.RECORD_LIST_TOO_LARGE,
    ErrorCode.CORRUPT_MESSAGE,
    ErrorCode.KAFKA_STORAGE_ERROR,
)
_UNEXPECTED_OF_FETCH: Final = (ErrorCode.CORRUPT_MESSAGE, ErrorCode.UNKNOWN_SERVER_ERROR)


@dataclass(slots=True)
class TopicTraffic:
    """A topic's traffic counters since startup. A request counts once for each of its partitions.

    The byte counters measure whole batches. `bytes_out` counts data sent to consumers, and
    `replication_bytes_out` counts data sent to followers. Data that this broker fetches as a
    follower is not counted. `overtaken_fetches` counts consumers' fetches below the log start.
    """

    bytes_in: int = 0
    messages_in: int = 0
    produce_requests: int = 0
    failed_produce_requests: int = 0
    bytes_out: int = 0
    replication_bytes_out: int = 0
    fetch_requests: int = 0
    failed_fetch_requests: int = 0
    overtaken_fetches: int = 0

    def fetched(self, size_bytes: int, by_consumer: bool) -> None:
        """Count one fetch of a partition of this topic, which returned `size_bytes` of records."""
        self.fetch_requests += 1
        if by_consumer:
            self.bytes_out += size_bytes
        else:
            self.replication_bytes_out += size_bytes

    def produce_refused(self, code: ErrorCode) -> None:
        """Count a produce request for this topic that was rejected with the error `code`.

        As in Kafka, routine errors such as `NOT_LEADER_OR_FOLLOWER` do not count as failed
        requests.
        """
        self.produce_requests += 1
        self.failed_produce_requests += code not in _EXPECTED_OF_PRODUCE

    def fetch_refused(self, code: ErrorCode) -> None:
        """Count a fetch of one partition of this topic that returned the error `code`.

        Only `CORRUPT_MESSAGE` and `UNKNOWN_SERVER_ERROR` count as failed requests.
        """
        self.fetch_requests += 1
        self.failed_fetch_requests += code in _UNEXPECTED_OF_FETCH
