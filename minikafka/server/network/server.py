"""Listeners, and what all connections of a server share."""

import asyncio
import logging
from functools import partial
from typing import Final

from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.network.acceptor import WAITING_MAX, Acceptor
from minikafka.server.network.connection import Connection
from minikafka.server.network.connection_quotas import ConnectionQuotas
from minikafka.server.network.descriptor_quota import DescriptorQuota
from minikafka.server.network.exchange import Serve
from minikafka.server.network.handshakes import Handshakes
from minikafka.server.network.limits import NetworkLimits
from minikafka.server.network.memory_pool import MemoryPool
from minikafka.server.network.mute_state import NOT_ADMITTED
from minikafka.server.network.port import Port, bind
from minikafka.server.network.request_receiver import RequestReceiver
from minikafka.server.network.sasl_gate import PendingLogins
from minikafka.server.network.tls_transport import TlsTransport
from minikafka.server.security.listener import PLAINTEXT, ListenerSecurity

logger = logging.getLogger("minikafka.network.server")

_CHECKS_PER_IDLE_TIME: Final = 20
_CHECK_MS_MAX: Final = 30_000
_SHORTAGE_CHECK_MS: Final = 1_000
_SHORTAGE_IDLE_MS: Final = 10_000
_OVERDRAFT_BYTES_PER_MS: Final = 256


class Server:
    """Accepts connections and hands each request to `serve(exchange, frame)`.

    `serve` is called on the loop's thread with a writable memoryview of the frame (without its size
    prefix) that is valid only during the call: copy what outlives it. It answers through the
    exchange, then or later. `ProtocolError` out of it closes the connection with a line in the log,
    any other exception with a traceback; neither goes further.

    **Idle connections.** One timer per server looks at all connections; one that neither receives
    nor takes bytes for `idle_ms` (up to a tenth more) is closed, half a request or not. A request
    in progress, such as a parked fetch, is not idle. While somebody waits for request memory, a
    half-received request has 10 s of silence, and the one that overdraws the memory 10 s and its
    size at 256 KB/s in all.

    **Too many connections.** `quotas` decides, see there. `connections` are those that were let in;
    others wait at their `Acceptor`, or to be closed. Before any of that, `descriptors` says whether
    one may be accepted at all.

    **TLS** lies below the connection, and begins its handshake when that is let in.
    """

    def __init__(self, limits: NetworkLimits, serve: Serve) -> None:
        """Made inside the running loop that will serve."""
        self.limits = limits
        self.quotas = ConnectionQuotas(limits)
        self.serve = serve
        self.loop = asyncio.get_running_loop()
        self.memory = MemoryPool(limits.queued_max_bytes, limits.request_max_bytes)
        self.logins = PendingLogins(self.loop)
        self._handshakes = Handshakes(self.loop)
        self.connections: dict[Connection, None] = {}
        self.descriptors = DescriptorQuota(self.connections, self.quotas, self._count_sockets)
        self.refused_count = 0
        self.idle_closed_count = 0
        self._acceptors: dict[str, Acceptor] = {}
        self._throttled: dict[Connection, asyncio.TimerHandle] = {}  # closed after their time
        self._draining = False
        self._empty: asyncio.Future[None] | None = None
        self._idle_check_timer: asyncio.TimerHandle | None = None
        self._checks_for_shortage = False
        self._overdraft: tuple[object, float] | None = None  # whose it is, and since when

    # --- listening

    async def listen(
        self,
        name: str,
        host: str,
        port: int,
        *,
        security: ListenerSecurity = PLAINTEXT,
        accept: bool = True,
    ) -> int:
        """Listen as `name`, on one more port if it has one; returns the port, which the system
        chooses when `port` is 0.

        `host` "" is every interface, IPv4 and IPv6, on one port. Without `accept` the port is only
        taken, and clients are refused until `accept()`. Raises OSError.
        """
        new_connection = partial(self._new_connection, name, security)
        taken = Port(name, await bind(new_connection, host, port), new_connection, self.descriptors)
        if accept:
            await taken.start(self.limits.listen_backlog)
        acceptor = self._acceptors.get(name)
        if acceptor is None:
            acceptor = self._acceptors[name] = Acceptor(name, self.quotas, self._enter_late)
            self.quotas.listeners.add(name)
        acceptor.ports[taken.number] = taken
        if self._idle_check_timer is None:
            self._schedule_idle_check()
        return taken.number

    async def accept(self) -> None:
        """Let clients in on the ports that `listen` has only taken. Raises OSError."""
        for acceptor in list(self._acceptors.values()):
            for port in list(acceptor.ports.values()):
                await port.start(self.limits.listen_backlog)

    def bound_hosts(self, name: str) -> list[str]:
        """The addresses that a listener's sockets have."""
        return [host for port in self._acceptors[name].ports.values() for host in port.hosts]

    def close_port(self, name: str, port: int) -> None:
        """Take no more connections there; those that came by it stay."""
        self._acceptors[name].ports.pop(port).close()

    def remove_listener(self, name: str) -> None:
        """Close its ports, and its connections when their requests in progress are answered."""
        acceptor = self._acceptors.pop(name)
        acceptor.close()
        self.quotas.listeners.discard(name)
        for connection in list(acceptor.waiting):
            connection.abort(f"there is no listener {name} any more", logging.DEBUG)
        for connection in list(self.connections):
            if connection.listener == name:
                connection.drain()

    # --- connections

    def _count_sockets(self) -> int:
        waiting_count = sum(len(acceptor.waiting) for acceptor in self._acceptors.values())
        return len(self.connections) + len(self._throttled) + waiting_count

    def _new_connection(self, name: str, security: ListenerSecurity) -> asyncio.BaseProtocol:
        connection = Connection(self, name, security)
        if security.tls is None:
            return connection
        return TlsTransport(connection, security.tls, self._handshakes, self.memory)

    def reconfigure(self, limits: NetworkLimits) -> None:
        """Other limits from now on. Connections beyond them close, the idle ones first."""
        self.limits = limits
        self.quotas.reconfigure(limits)
        self._close_excess()
        for acceptor in self._acceptors.values():
            acceptor.limits_changed()
            acceptor.look_again()

    def admit(self, connection: Connection) -> str | None:
        """Take a new connection in, now or when its turn has come; or the reason to close it."""
        if self._draining:
            self.refused_count += 1
            return "the broker shuts down"
        now = self.loop.time()
        acceptor = self._acceptors.get(connection.listener)
        if acceptor is None or acceptor.may_enter_now(connection, int(now * 1000)):
            return self._enter(connection, now)
        if len(acceptor.waiting) > WAITING_MAX:
            del acceptor.waiting[connection]
            self.refused_count += 1
            return f"{WAITING_MAX} others wait on its listener already"
        return None

    def _enter(self, connection: Connection, now: float) -> str | None:
        """Count the connection in; or the reason to close it now, if its address has too many."""
        refusal = self.quotas.admit(connection.listener, connection.peer[0], int(now * 1000))
        if refusal is None:
            connection.quiet_since = now
            self.connections[connection] = None
            if isinstance(connection.transport, TlsTransport):
                connection.transport.begin()
            if self.quotas.excess() > 0:
                self._close_excess()
            return None
        self.refused_count += 1
        if not refusal.delay_ms or len(self._throttled) >= WAITING_MAX:
            return refusal.reason
        connection.mute(NOT_ADMITTED)
        self._throttled[connection] = self.loop.call_later(
            refusal.delay_ms / 1000, connection.abort, refusal.reason
        )
        return None

    def _enter_late(self, connection: Connection) -> None:
        """Called by its acceptor: a connection that has waited enters, or has to go after all."""
        refusal = self._enter(connection, self.loop.time())
        if refusal:
            connection.abort(refusal, logging.WARNING)
        elif connection in self.connections:
            connection.unmute(NOT_ADMITTED)

    def _close_excess(self) -> None:
        """Close what is beyond `max.connections`, the longest idle first (KIP-402)."""
        count = self.quotas.excess()
        if count <= 0:
            return
        closable = [c for c in self.connections if not self.quotas.is_protected(c.listener)]
        closable.sort(key=lambda c: (c.busy, c.receiver.active or c.sender.active, c.quiet_since))
        for connection in closable[:count]:
            connection.abort(f"idle, and max.connections is {self.limits.max_connections}")

    def forget(self, connection: Connection) -> None:
        """The connection is gone, whether it was let in or not."""
        if connection in self.connections:
            del self.connections[connection]
            self.quotas.release(connection.listener, connection.peer[0])
            for acceptor in self._acceptors.values():
                if acceptor.waiting:
                    acceptor.look_again()
            if self._empty is not None and not self.connections and not self._empty.done():
                self._empty.set_result(None)
        elif connection in self._throttled:
            self._throttled.pop(connection).cancel()
        elif connection.listener in self._acceptors:
            self._acceptors[connection.listener].waiting.pop(connection, None)

    async def drain(self, timeout_s: float) -> None:
        """Stop accepting, let requests in progress be answered for `timeout_s`, close.

        No connection is left on return.
        """
        self._stop_listening()
        for connection in list(self.connections):
            connection.drain()
        try:
            async with asyncio.timeout(timeout_s):
                await self._until_empty()
        except TimeoutError:
            busy_count = sum(not connection.closed for connection in self.connections)
            if busy_count:
                logger.info("%d connections are still busy and closed now", busy_count)
        self.close()
        await self._until_empty()
        while self.descriptors.arriving:  # they are refused as they come
            await yield_to_loop()

    async def _until_empty(self) -> None:
        if self.connections:
            self._empty = self.loop.create_future()
            await self._empty

    def close(self) -> None:
        """Stop accepting and abort all connections."""
        self._stop_listening()
        if self._idle_check_timer is not None:
            self._idle_check_timer.cancel()
            self._idle_check_timer = None
        for connection in list(self.connections):
            connection.abort("the broker shuts down", logging.DEBUG)

    def _stop_listening(self) -> None:
        self._draining = True
        acceptors, self._acceptors = self._acceptors, {}
        outside = list(self._throttled)
        for acceptor in acceptors.values():
            acceptor.close()
            outside += acceptor.waiting
        for connection in outside:
            connection.abort("the broker shuts down", logging.DEBUG)

    # --- idle connections

    def memory_is_short(self) -> None:
        """Somebody has begun to wait for request memory: look more often."""
        if not self._checks_for_shortage and self._idle_check_timer is not None:
            self._idle_check_timer.cancel()
            self._schedule_idle_check()

    def _schedule_idle_check(self) -> None:
        period_ms = min(max(self.limits.idle_ms / _CHECKS_PER_IDLE_TIME, 1), _CHECK_MS_MAX)
        self._checks_for_shortage = self.memory.is_short
        if self._checks_for_shortage:
            period_ms = min(period_ms, _SHORTAGE_CHECK_MS)
        self._idle_check_timer = self.loop.call_later(period_ms / 1000, self._close_idle)

    def _close_idle(self) -> None:
        now = self.loop.time()
        idle_s = self.limits.idle_ms / 1000
        short_s = min(idle_s, _SHORTAGE_IDLE_MS / 1000)
        is_short = self.memory.is_short
        for connection in list(self.connections):
            if connection.was_active() or (connection.busy and not connection.closed):
                connection.quiet_since = now
                continue
            quiet_s = now - connection.quiet_since
            if connection.closed:
                if quiet_s >= short_s:
                    connection.abort("its last answers were not taken", logging.DEBUG)
            elif quiet_s >= idle_s:
                self.idle_closed_count += 1
                connection.abort("idle", logging.DEBUG)
            elif is_short and connection.receiver.buffer_bytes and quiet_s >= short_s:
                self.idle_closed_count += 1
                connection.abort("half a request and silence, and others wait for its memory")
        if is_short:
            self._limit_overdraft(now)
        else:
            self._overdraft = None
            self.memory.drop_spares()
        self._schedule_idle_check()

    def _limit_overdraft(self, now: float) -> None:
        """Others wait until the request that overdraws the memory is served: bound its time."""
        owner = self.memory.overdraft_owner
        if self._overdraft is None or self._overdraft[0] is not owner:
            self._overdraft = (owner, now)
        elif isinstance(owner, RequestReceiver):
            allowed_ms = _SHORTAGE_IDLE_MS + owner.buffer_bytes / _OVERDRAFT_BYTES_PER_MS
            if now - self._overdraft[1] >= allowed_ms / 1000:
                owner.abort_slow_request()
