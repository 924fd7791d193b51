"""Keeps an unexpected exception in one partition of a request from failing the others."""

import logging

from minikafka.protocol.errors import ErrorCode, KafkaError

logger = logging.getLogger("minikafka.replicas")


def error_for_response(error: Exception, topic: str, index: int) -> KafkaError:
    """Return the error to report for a partition. An unexpected exception is also logged."""
    if isinstance(error, KafkaError):
        return error.detached()
    logger.error("%s-%d: a request for this partition failed", topic, index, exc_info=error)
    return KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
