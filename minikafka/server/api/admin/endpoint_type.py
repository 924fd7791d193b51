"""The endpoint type of DescribeCluster, which selects brokers or controllers (KIP-919)."""

from enum import IntEnum

from minikafka.protocol.errors import ErrorCode, KafkaError


class EndpointType(IntEnum):
    """The role of the nodes that a DescribeCluster request lists."""

    BROKER = 1
    CONTROLLER = 2


def require_endpoint_type(asked: int, own: EndpointType, version: int) -> None:
    """Check that the requested endpoint type matches the type of the listener.

    Raises UNSUPPORTED_ENDPOINT_TYPE for an unknown type and MISMATCHED_ENDPOINT_TYPE for a
    mismatch. In v0, which has no endpoint types, a mismatch raises INVALID_REQUEST instead.
    """
    if asked == own:
        return
    if asked not in list(EndpointType):
        raise KafkaError(ErrorCode.UNSUPPORTED_ENDPOINT_TYPE, f"Unsupported endpoint type {asked}")
    raise KafkaError(
        ErrorCode.MISMATCHED_ENDPOINT_TYPE if version else ErrorCode.INVALID_REQUEST,
        f"The request was sent to an endpoint of type {own.name}, but we wanted an endpoint of "
        f"type {EndpointType(asked).name}",
    )
