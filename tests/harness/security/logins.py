"""Simulated brokers with SASL, and a client that performs authentication one step at a time."""

import asyncio
import struct
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any

from harness.brokers.broker import Listener, RunningBroker, listener_settings
from harness.protocol.peer import framed
from harness.waiting import eventually
from minikafka.channel.sasl_mechanisms import Exchange, oauth_bearer, password_exchanges
from minikafka.protocol.apis import response_class, response_header_version, valid_versions
from minikafka.protocol.codec import decode
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from minikafka.protocol.scram import SCRAM_BY_NAME
from minikafka.protocol.types import Message
from minikafka.server.metadata.image import BROKER_RESOURCE
from minikafka.server.settings.alter import Operation
from minikafka.sim.loop import simulation
from minikafka.sim.node import PORT, BrokerNode

SASL_PORT = 9094
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
OAUTHBEARER = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
SHA_256, SHA_512 = SCRAM_BY_NAME
USERS = 'user_alice="alice-secret" user_bob="bob-secret" user_carol="carol-secret"'
SETTINGS = {
    "listeners": f"PLAINTEXT://broker:{PORT},CONTROLLER://broker:9093,CLIENT://broker:{SASL_PORT}",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
    "CLIENT:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": f"PLAIN,{SHA_256},{SHA_512},OAUTHBEARER",
    "listener.name.client.plain.sasl.jaas.config": f"{PLAIN} {USERS};",
    "listener.name.client.scram-sha-256.sasl.jaas.config": f"{SCRAM};",
    "listener.name.client.scram-sha-512.sasl.jaas.config": f"{SCRAM};",
    "listener.name.client.oauthbearer.sasl.jaas.config": f"{OAUTHBEARER};",
}
"""The PLAINTEXT listener is for the operator. The CLIENT listener offers every SASL mechanism."""


def on_ports(broker: RunningBroker, sasl_port: int) -> dict[str, str]:
    """Return `SETTINGS` with the ports of a broker process."""
    return SETTINGS | listener_settings(broker, Listener("CLIENT", sasl_port, "SASL_PLAINTEXT"))


def with_broker(
    settings: Mapping[str, str], check: Callable[[BrokerNode], Awaitable[None]]
) -> None:
    """Start a simulated broker with `SETTINGS` and `settings`, and run `check` once it serves."""

    async def run() -> None:
        await until_serving(node)
        await check(node)

    with simulation(1) as loop:
        node = BrokerNode(loop, "broker", {**SETTINGS, **settings})
        node.start()
        loop.run_until_complete(loop.machine("client").start(run))


async def until_serving(*nodes: BrokerNode) -> None:
    def are_serving() -> bool:
        for node in nodes:
            assert node.is_serving or node.failure is None, node.failure
        return all(node.is_serving for node in nodes)

    await eventually(are_serving, what="the nodes to serve", interval_s=0.05)


class Client(asyncio.Protocol):
    """A client connection. Waiting for a response raises EOFError once the broker has closed it.

    `told` and `lifetime_ms` are the error message and the session lifetime of the latest
    SaslAuthenticate response.
    """

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.told: str | None = None
        self.lifetime_ms = 0
        self.is_closed = False
        self._received = bytearray()
        self._changed = asyncio.Event()
        self._asked: deque[tuple[int, int]] = deque()

    @classmethod
    async def connect(cls, port: int = SASL_PORT, host: str = "broker") -> Client:
        transport, client = await asyncio.get_running_loop().create_connection(cls, host, port)
        client.transport = transport
        return client

    def data_received(self, data: bytes) -> None:
        self._received += data
        self._changed.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed = True
        self._changed.set()

    def send(self, *requests: Message, version: int | None = None) -> None:
        """Send the requests in a single write, by default each in its latest version."""
        frames = []
        for request in requests:
            chosen = valid_versions(request.api_key)[1] if version is None else version
            self._asked.append((request.api_key, chosen))
            frames.append(framed(request, chosen))
        self.transport.write(b"".join(frames))

    async def read_frame(self) -> bytes:
        data = self._received
        while len(data) < 4 or len(data) < (end := 4 + struct.unpack_from(">i", data)[0]):
            if self.is_closed:
                raise EOFError
            self._changed.clear()
            await self._changed.wait()
        frame = bytes(data[4:end])
        del data[:end]
        return frame

    async def receive(self) -> Any:
        key, version = self._asked.popleft()
        start = 4 + response_header_version(key, version)
        return decode(response_class(key), version, await self.read_frame(), start)[0]

    async def call(self, request: Message, version: int | None = None) -> Any:
        self.send(request, version=version)
        return await self.receive()

    async def ends(self) -> bool:
        """Return whether the broker closes the connection within a second without
        another response.
        """
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(1):
                    await self.read_frame()
        except EOFError:
            return True
        return False

    async def is_served(self) -> bool:
        if not self.is_closed:
            with suppress(EOFError):
                return bool((await self.call(MetadataRequest(topics=[]))).brokers)
        return False

    async def exchange(self, mechanism: str, exchange: Exchange) -> int:
        """Run a SASL exchange and return its final error code."""
        answer = await self.call(SaslHandshakeRequest(mechanism=mechanism))
        with suppress(StopIteration):
            message = next(exchange)
            while not answer.error_code:
                answer = await self.call(SaslAuthenticateRequest(auth_bytes=message))
                self.told, self.lifetime_ms = answer.error_message, answer.session_lifetime_ms
                if not answer.error_code:
                    message = exchange.send(answer.auth_bytes)
        return int(answer.error_code)

    async def log_in(self, user: str, password: str = "", mechanism: str = "PLAIN") -> int:
        """Authenticate with a password, by default `<user>-secret`, and return the error code."""
        exchanges = password_exchanges(mechanism, user, password or f"{user}-secret")
        return await self.exchange(mechanism, exchanges())

    async def show(self, token: str) -> int:
        """Authenticate with an OAUTHBEARER token and return the error code."""
        return await self.exchange("OAUTHBEARER", oauth_bearer(token, {"trace": "a b"}))


async def login_code(user: str, password: str = "", mechanism: str = "PLAIN") -> int:
    """Authenticate on a new connection and return the error code.

    Also assert that the broker serves the connection only if the authentication succeeded.
    """
    client = await Client.connect()
    code = await client.log_in(user, password, mechanism)
    assert await client.is_served() is (code == ErrorCode.NONE)
    return code


async def logged_in(user: str, host: str = "broker", port: int = SASL_PORT) -> Client:
    client = await Client.connect(port, host)
    assert await client.log_in(user) == ErrorCode.NONE
    return client


async def set_password(operator: Client, user: str, password: str | None, mechanism: str) -> None:
    answer = await operator.call(password_change(user, password, mechanism))
    assert answer.results[0].error_code == ErrorCode.NONE
    await asyncio.sleep(1)


def password_change(user: str, password: str | None, mechanism: str) -> Message:
    """Return the request that sets a user's SCRAM password, or deletes it if `password` is None."""
    scram, request = SCRAM_BY_NAME[mechanism], AlterUserScramCredentialsRequest()
    if password is None:
        request.deletions = [ScramCredentialDeletion(name=user, mechanism=scram.number)]
    else:
        salted = scram.salted_password(password.encode(), b"salt", 4096)
        request.upsertions = [
            ScramCredentialUpsertion(
                name=user,
                mechanism=scram.number,
                iterations=4096,
                salt=b"salt",
                salted_password=salted,
            )
        ]
    return request


def config_change(node: str, key: str, value: str | None) -> Message:
    """Return the request that sets a broker config, or deletes it if `value` is None."""
    operation = Operation.DELETE if value is None else Operation.SET
    config = AlterableConfig(name=key, config_operation=operation, value=value)
    resource = AlterConfigsResource(
        resource_type=BROKER_RESOURCE, resource_name=node, configs=[config]
    )
    return IncrementalAlterConfigsRequest(resources=[resource])
