"""The simulated network: links between machines, listening ports, and opening and breaking
connections.
"""

import asyncio
import errno
import os
from collections.abc import Callable
from typing import Any, Final

from minikafka.sim.process import LoopServices, Process
from minikafka.sim.retransmission import Flow, TcpLink
from minikafka.sim.sending import reset_error
from minikafka.sim.transport import SimTransport

Factory = Callable[[], asyncio.BaseProtocol]

CONTROL_BYTES: Final = 60
"""The size of a packet that carries no data."""
CONNECT_TIMEOUT_S: Final = 10.0
_FIRST_FREE_PORT: Final = 40_000
LOCAL_HOSTS: Final = frozenset((None, "", "0.0.0.0", "::", "127.0.0.1", "::1", "localhost"))


class Port:
    """A stand-in for a socket in `server.sockets`, which provides only the address."""

    __slots__ = ("_address",)

    def __init__(self, address: tuple[str, int]) -> None:
        self._address = address

    def getsockname(self) -> tuple[str, int]:
        """Return the address as (machine name, port)."""
        return self._address


class SimServer(asyncio.AbstractServer):
    """A listening port of a simulated process.

    Connections are refused unless `serving` is true and `is_suspended` is false.
    """

    def __init__(
        self, network: Network, process: Process, factory: Factory, address: tuple[str, int]
    ) -> None:
        self.process = process
        self.factory = factory
        self.address = address
        self.serving = self.is_suspended = False
        self.sockets = (Port(address),)
        self._network = network

    def get_loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    def is_serving(self) -> bool:
        return self.serving

    async def start_serving(self) -> None:
        self.serving = True

    async def serve_forever(self) -> None:
        """Accept connections until the calling task is cancelled."""
        self.serving = True
        await self.get_loop().create_future()

    def close(self) -> None:
        """Release the port. Established connections stay open."""
        self.serving = False
        if self._network.servers.get(self.address) is self:
            del self._network.servers[self.address]

    def close_clients(self) -> None:
        raise NotImplementedError("a simulated server does not track its connections")

    abort_clients = close_clients

    async def wait_closed(self) -> None:
        """Return immediately, because closing a simulated server takes no time."""


class Network:
    """The network of a simulation, with all links between machines and all listening ports.

    A link is created when it is first used, and takes its jitter from `jitter_s` at that moment.
    Changing `jitter_s` therefore does not affect existing links.

    If `backs_off` is true, each connection resumes at its own time after a cut (`retransmission`).
    Otherwise all resume at once, so that a cut lasts exactly as long as its caller intends.
    """

    __slots__ = (
        "_connections",
        "_links",
        "_loop",
        "_next_port",
        "_resumed_at",
        "backs_off",
        "jitter_s",
        "servers",
    )

    def __init__(self, loop: LoopServices) -> None:
        self._loop = loop
        self._links: dict[tuple[str, str], TcpLink] = {}
        self._next_port = _FIRST_FREE_PORT
        self._connections = 0
        self._resumed_at = 0.0
        self.backs_off = False
        self.jitter_s = 0.0003
        self.servers: dict[tuple[str, int], SimServer] = {}

    def link(self, source: str, target: str) -> TcpLink:
        """Return the link from `source` to `target`, creating it on first use."""
        if (source, target) not in self._links:
            self._links[source, target] = TcpLink(self._loop, f"{source}>{target}", self.jitter_s)
        return self._links[source, target]

    # -- faults -----------------------------------------------------------------------------------

    def cut(self, source: str, target: str, *, both: bool = True, lose: bool = False) -> None:
        """Hold back the packets from `source` to `target` until `heal` is called.

        `both` also cuts the opposite direction. `lose` also resets the connections between the two
        machines.
        """
        self._loop.note("cut", source, target, both, lose)
        self.link(source, target).cut()
        if both:
            self.link(target, source).cut()
        if lose:
            self.reset(source, target)

    def heal(self, source: str, target: str, *, both: bool = True) -> None:
        """Undo one call of `cut`, which holds back the packets from machine `source` to machine
        `target`.

        If `both` is true, do the same for the opposite direction.
        """
        self._loop.note("heal", source, target, both)
        self._heal(self.link(source, target))
        if both:
            self._heal(self.link(target, source))

    def _heal(self, link: TcpLink) -> None:
        if self.backs_off and link.cuts == 1:
            random = self._loop.stream(f"backoff {link.name} {self._loop.now}").random
            self._resumed_at = max(self._resumed_at, link.back_off(random))
        link.heal()

    async def wait_until_resumed(self) -> None:
        """Wait until no connection is still backing off after a cut that has ended."""
        while (rest_s := self._resumed_at - self._loop.now) > 0:  # noqa: ASYNC110 -- virtual time
            await asyncio.sleep(rest_s + 0.001)

    def reset(self, one: str, other: str) -> None:
        """Reset all connections between two machines, and notify both ends."""
        self._loop.note("reset", one, other)
        for machine in self._loop.machines.values():
            process = machine.process
            for transport in list(process.transports) if process is not None else ():
                if {machine.name, transport.peer_machine} == {one, other}:
                    transport.lose(reset_error())

    def forget(self, process: Process, *, reset: bool) -> None:
        """Close the ports and connections of a process that has died."""
        for server in [s for s in self.servers.values() if s.process is process]:
            server.close()
        for transport in list(process.transports):
            transport.die(reset=reset)

    # -- listening and connecting -----------------------------------------------------------------

    def listen(self, process: Process, factory: Factory, host: str | None, port: int) -> SimServer:
        """Bind a port for `process`. Raises `OSError` if the address is in use or is not local."""
        machine = process.machine.name
        if host not in LOCAL_HOSTS and host != machine:
            raise OSError(errno.EADDRNOTAVAIL, f"{host} is not an address of {machine}")
        address = (machine, port or self._free_port())
        if address in self.servers:
            raise OSError(errno.EADDRINUSE, f"{address} is already in use")
        server = self.servers[address] = SimServer(self, process, factory, address)
        return server

    def connect(
        self,
        process: Process,
        factory: Factory,
        host: str,
        port: int,
        future: asyncio.Future[Any],
    ) -> None:
        """Start connecting to `host` and `port`.

        `future` receives (transport, protocol), a `ConnectionRefusedError` or a `TimeoutError`.
        """
        source = process.machine.name
        target = source if host in LOCAL_HOSTS else host
        out, back = self.link(source, target), self.link(target, source)

        def send(link: TcpLink, arrive: Callable[[], None]) -> None:
            Flow(self._loop, link).send(CONTROL_BYTES, arrive)

        def fail(error: OSError) -> None:
            if not process.dead and not future.done():
                future.set_exception(error)

        def on_syn() -> None:
            machine = self._loop.machines.get(target)
            if machine is not None and not machine.powered:
                return  # A machine without power does not respond, so the attempt times out.
            server = self.servers.get((target, port))
            if server is None or not server.serving or server.is_suspended:
                refusal = ConnectionRefusedError(
                    errno.ECONNREFUSED, f"{host}:{port} refused the connection"
                )
                send(back, lambda: fail(refusal))
                return
            near, far = self._pair(process, server, out, back, (host, port))
            # The kernel accepts connections even while the process is paused.
            self._loop.post(server.process, far.begin, server.factory, None)
            send(back, lambda: self._loop.post(process, near.begin, factory, future))

        send(out, on_syn)
        timeout = TimeoutError(errno.ETIMEDOUT, os.strerror(errno.ETIMEDOUT))
        self._loop.at(self._loop.now + CONNECT_TIMEOUT_S, fail, timeout)

    def _pair(
        self,
        process: Process,
        server: SimServer,
        out: TcpLink,
        back: TcpLink,
        peer_address: tuple[str, int],
    ) -> tuple[SimTransport, SimTransport]:
        self._connections += 1
        number = self._connections
        source, target = process.machine.name, server.process.machine.name
        own = (process.machine.address, self._free_port())
        near = SimTransport(process, number, target, out, own, peer_address)
        far = SimTransport(server.process, -number, source, back, server.address, own)
        near.pair(far)
        return near, far

    def _free_port(self) -> int:
        self._next_port += 1
        return self._next_port
