"""One request as its handler sees it: header, connection, the services, the way of the response."""

from __future__ import annotations

from collections.abc import Callable
from struct import Struct
from typing import TYPE_CHECKING, Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.protocol.types import Message
from minikafka.server.security.authorizer.caller import Caller

if TYPE_CHECKING:
    from minikafka.server.broker_services.node_services import (
        BrokerServices,
        ControllerServices,
        NodeServices,
    )
    from minikafka.server.network.exchange import Exchange

_CORRELATION_ID = Struct(">i")


class NodeContext:
    """A request to any listener."""

    __slots__ = (
        "api_key",
        "client_id",
        "correlation_id",
        "encode",
        "exchange",
        "response_header_version",
        "services",
        "version",
    )

    def __init__(
        self,
        services: NodeServices,
        exchange: Exchange,
        api_key: ApiKey,
        version: int,
        correlation_id: int,
        client_id: str | None,
        response_header_version: int,
        encode: Callable[[Message, Callable[[Any], None]], None],
    ) -> None:
        self.services = services
        self.exchange = exchange
        self.api_key = api_key
        self.version = version
        self.correlation_id = correlation_id
        self.client_id = client_id
        self.response_header_version = response_header_version
        self.encode = encode

    def encode_response(self, response: Message) -> list[Any]:
        """`response` behind its header, as bytes and regions of files.

        Raises `ProtocolError` when the version asked for cannot hold it.
        """
        header = _CORRELATION_ID.pack(self.correlation_id)
        parts: list[Any] = [header + b"\0" if self.response_header_version else header]
        self.encode(response, parts.append)
        return parts

    def send_response(self, response: Message) -> None:
        """Answer the request; file regions stay regions."""
        self.exchange.answer(self.encode_response(response))

    def now_ms(self) -> int:
        """The loop's time: the clock of liveness."""
        return int(self.services.loop.time() * 1000)

    @property
    def listener(self) -> str:
        """Name of the listener the request came in on, which decides the endpoints it is told."""
        return self.exchange.connection.listener

    @property
    def local_address(self) -> tuple[str, int]:
        """(host, port) the client reached this broker by."""
        return self.exchange.connection.local

    @property
    def client_host(self) -> str:
        """The address that the client came from."""
        return self.exchange.connection.peer[0]

    @property
    def principal(self) -> KafkaPrincipal:
        """Who the client is."""
        return self.exchange.connection.principal

    @property
    def caller(self) -> Caller:
        """The client, to be asked about its rights."""
        connection = self.exchange.connection
        return Caller(connection.principal, connection.peer[0], self.services.authorizer)

    @property
    def who(self) -> str:
        """The client, as the log names one who changes something."""
        return f"{self.principal} from {self.client_host}, client {self.client_id}"

    async def ask_controller(self, request: Message) -> Message:
        """Have the active controller decide a client's request."""
        return await self.services.controller.handle(
            request, self.version, self.client_id, self.caller
        )


class RequestContext(NodeContext):
    """A request to the broker."""

    __slots__ = ()

    services: BrokerServices


class ControllerContext(NodeContext):
    """A request to the controller."""

    __slots__ = ()

    services: ControllerServices


class ForwardedContext(ControllerContext):
    """A request inside an Envelope: it is the client's, and not the broker's who has brought it."""

    __slots__ = ("_caller",)

    def __init__(self, caller: Caller, *of_request: Any) -> None:
        """`of_request`: what `NodeContext` takes."""
        super().__init__(*of_request)
        self._caller = caller

    @property
    def caller(self) -> Caller:
        return self._caller

    @property
    def client_host(self) -> str:
        return self._caller.host

    @property
    def principal(self) -> KafkaPrincipal:
        return self._caller.principal
