"""Exceptions for operations that are not possible in the cluster's current state."""

from minikafka_client import BrokerError, ClientError, ErrorCode


class OperationError(Exception):
    """Raised when an administrative task, such as a reassignment or an offset reset, is not
    possible. The message is meant for the operator.
    """


class NoOffsetsError(OperationError):
    """Raised when an offset reset names no partitions and the group has no committed offsets."""


class ProtectedTopicError(OperationError):
    """Raised when a change would damage an internal topic or the schema registry's topic."""

    def __init__(self, refused: str) -> None:
        super().__init__(f"cannot {refused}")
        self.refused = refused


class CompactedTopicError(OperationError):
    """Raised when a resend could replace newer values in a compacted topic.

    The message names no remedy, because each interface has its own. `topic` is one of the affected
    topics, and `is_certain` is false if its configs could not be read.
    """

    def __init__(self, risk: str, topic: str, *, is_certain: bool) -> None:
        super().__init__(risk)
        self.topic = topic
        self.is_certain = is_certain


class FilterError(ValueError):
    """Raised for a syntax error in a record filter or in the path of a field."""


def is_unsupported(error: ClientError) -> bool:
    """Return whether an error means that the broker is too old to support the request."""
    return isinstance(error, BrokerError) and error.code is ErrorCode.UNSUPPORTED_VERSION
