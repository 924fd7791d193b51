"""Requests for brokers of any release from Kafka 2.1 on (KIP-896).

A request whose fields differ between versions is a function of the version that its connection has
agreed on. It leaves out what is only a refinement. What the caller has asked for is never left out:
the call fails, by `unsupported`.
"""

from collections.abc import Callable
from typing import TypeAlias

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.types import Message
from minikafka_client.errors import BrokerError

Request: TypeAlias = Message | Callable[[int], Message]


def unsupported(api: str, what: str) -> BrokerError:
    """The error for what a broker's version of an API cannot do."""
    return BrokerError(ErrorCode.UNSUPPORTED_VERSION, api, f"the broker is too old: {what}")
