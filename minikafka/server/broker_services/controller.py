"""The interface through which request handlers reach the active controller."""

from typing import Protocol

from minikafka.protocol.types import Message
from minikafka.server.security.authorizer.caller import Caller


class Controller(Protocol):
    """Sends requests to the active controller, which may be in this process or on another node.

    The response arrives after the request's records are committed. If the controller is in this
    process, the records have also been applied to this broker's metadata image by then.
    """

    async def handle(
        self, request: Message, version: int, client_id: str | None, caller: Caller | None = None
    ) -> Message:
        """Execute `request` on the active controller and return the response.

        The request is authorized for `caller`, or for this node if `caller` is None. Raises
        `KafkaError` if the whole request fails.
        """
        ...
