"""What goes into and out of the partitions of a topic on this broker (Kafka's BrokerTopicMetrics).

A partition has a `TopicTraffic` only while the node serves metrics.
"""

from dataclasses import dataclass
from typing import Final

from minikafka.protocol.errors import ErrorCode

# Kafka counts as failed only what it does not expect in everyday use.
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
    """Counters since the start. A request counts once for each of its partitions.

    Bytes are those of whole batches: `bytes_out` to consumers, `replication_bytes_out` to
    followers. What this broker copies as a follower is not counted.
    """

    bytes_in: int = 0
    messages_in: int = 0
    produce_requests: int = 0
    failed_produce_requests: int = 0
    bytes_out: int = 0
    replication_bytes_out: int = 0
    fetch_requests: int = 0
    failed_fetch_requests: int = 0

    def fetched(self, size_bytes: int, by_consumer: bool) -> None:
        """A partition is in a response, with so many bytes of records."""
        self.fetch_requests += 1
        if by_consumer:
            self.bytes_out += size_bytes
        else:
            self.replication_bytes_out += size_bytes

    def produce_refused(self, code: ErrorCode) -> None:
        """A batch was not appended."""
        self.produce_requests += 1
        self.failed_produce_requests += code not in _EXPECTED_OF_PRODUCE

    def fetch_refused(self, code: ErrorCode) -> None:
        """A partition was not read."""
        self.fetch_requests += 1
        self.failed_fetch_requests += code in _UNEXPECTED_OF_FETCH
