"""Test helpers: a server with one TLS listener, and a client that drives TLS manually."""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator, Mapping

from harness.security.certificates import Identity, client_context
from unit.network import rig

from minikafka.runtime.clock import WallClock
from minikafka.runtime.tasks import Scope
from minikafka.server.network.exchange import Exchange, Serve
from minikafka.server.network.listeners import network_limits
from minikafka.server.network.server import Server
from minikafka.server.security.node import NodeSecurity
from minikafka.server.settings.broker import BrokerSettings

ROOT = Identity("CN=root")
BROKER = Identity("CN=broker", ROOT)
OWN = "listener.name.client."
TRUSTING = {"ssl.truststore.certificates": ROOT.pem}
MUTUAL = BROKER.inline() | TRUSTING | {"ssl.client.auth": "required"}


def settings_of(values: Mapping[str, str]) -> BrokerSettings:
    """Return the settings of a node whose CLIENT listener uses TLS."""
    listeners = {
        "listeners": "CLIENT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
        "listener.security.protocol.map": "CLIENT:SSL,PLAINTEXT:PLAINTEXT",
    }
    return BrokerSettings.parse(listeners | dict(values))


def respond_with_principal(exchange: Exchange, frame: memoryview) -> None:
    exchange.answer([str(exchange.connection.principal).encode()])


class TlsClient(rig.Client):
    """Sends and receives through TLS. `raw` gives unencrypted access to the same socket."""

    def __init__(self, raw: rig.Client, context: ssl.SSLContext, session: object = None) -> None:
        super().__init__(raw.sock)
        self.raw = raw
        self._incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self._incoming, self.outgoing, False, "localhost", session)

    def hello(self) -> bytes:
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        return self.outgoing.read()

    async def shake_hands(self) -> None:
        await self._until_done(self.tls.do_handshake)

    def encrypt(self, data: bytes) -> bytes:
        rest = memoryview(data)
        while rest:
            rest = rest[self.tls.write(rest) :]
        return self.outgoing.read()

    async def send(self, data: bytes) -> None:
        await self.raw.send(self.encrypt(data))

    async def receive(self, size: int) -> bytes:
        """Read `size` bytes. Raises `EOFError` after the server's close_notify."""
        data = bytearray()
        while len(data) < size:
            piece = await self._until_done(self.tls.read, size - len(data))
            if not piece:
                raise EOFError
            data += piece
        return bytes(data)

    async def _until_done(self, operation, *arguments):
        while True:
            try:
                return operation(*arguments)
            except ssl.SSLWantReadError:
                pass
            finally:
                if self.outgoing.pending:
                    await self.raw.send(self.outgoing.read())
            if data := await self.loop.sock_recv(self.sock, 1 << 18):
                self._incoming.write(data)
            else:
                self._incoming.write_eof()


class Listening:
    def __init__(self, security: NodeSecurity, server: Server, port: int) -> None:
        self.security, self.server, self.port = security, server, port

    @contextlib.asynccontextmanager
    async def client(
        self, context: ssl.SSLContext | None = None, session: object = None, **options: int
    ) -> AsyncIterator[TlsClient]:
        async with rig.client(self.port, **options) as raw:
            client = TlsClient(raw, context or client_context(ROOT), session)
            await client.shake_hands()
            yield client

    async def principal(self, context: ssl.SSLContext | None = None) -> str:
        async with self.client(context) as client:
            return (await client.ask(rig.OTHER)).decode()

    async def server_certificate(self) -> bytes:
        """Return the certificate that the server presents to a new connection."""
        async with self.client() as client:
            return client.tls.getpeercert(True)


@contextlib.asynccontextmanager
async def listening(
    values: Mapping[str, str], serve: Serve = respond_with_principal
) -> AsyncIterator[Listening]:
    """Run a TLS server, and check on exit that it leaked nothing and raised no exceptions."""
    settings, raised = settings_of(values), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: raised.append(context))
    security = NodeSecurity(settings, WallClock(), Scope("test", lambda _, e: raised.append(e)))
    server = Server(network_limits(settings), serve)
    of_listener = security.of_listener(settings.listeners[0])
    port = await server.listen("CLIENT", "127.0.0.1", 0, security=of_listener)
    try:
        yield Listening(security, server, port)
    finally:
        await server.drain(0)
    assert (server.quotas.total, server.memory.held_bytes, raised) == (0, 0, [])
