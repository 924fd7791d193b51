"""What handlers ask of the active controller."""

from __future__ import annotations

from typing import Protocol

from minikafka.protocol.types import Message
from minikafka.server.security.authorizer.caller import Caller


class Controller(Protocol):
    """The way to the active controller: in this process, or over the network.

    The answer comes after its records are committed; if the controller is in this process, they are
    applied to this broker's image, too. Raises `KafkaError` when the whole request is refused.
    """

    async def handle(
        self, request: Message, version: int, client_id: str | None, caller: Caller | None = None
    ) -> Message:
        """Decide `request` and return its response message.

        `caller` is the client whose request this is, and by whose rights it goes; None: our own.
        """
        ...
