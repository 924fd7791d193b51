"""The errors of operations that the cluster's state does not allow."""

from minikafka_client import BrokerError, ClientError, ErrorCode


class OperationError(Exception):
    """Why an operation cannot be planned or carried out, in a sentence for the operator."""


class NoOffsetsError(OperationError):
    """A group has no offsets that would say which partitions a reset is about."""


def is_unsupported(error: ClientError) -> bool:
    """Whether the broker is too old for the question."""
    return isinstance(error, BrokerError) and error.code is ErrorCode.UNSUPPORTED_VERSION
