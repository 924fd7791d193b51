"""Support for brokers of every release since Kafka 2.1 (KIP-896).

A request whose fields differ between API versions is written as a function of the negotiated
version. The function may omit optional refinements for an old broker. If the broker lacks something
that the caller asked for, the function raises the error from `unsupported`.
"""

from collections.abc import Callable

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.types import Message
from minikafka_client.errors import BrokerError

type Request = Message | Callable[[int], Message]


def unsupported(api: str, what: str) -> BrokerError:
    """Return an `UNSUPPORTED_VERSION` error that says what an old broker cannot do."""
    return BrokerError(ErrorCode.UNSUPPORTED_VERSION, api, f"the broker is too old: {what}")
