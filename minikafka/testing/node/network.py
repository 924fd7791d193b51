"""Network fault injection for a test node. As in the simulation, it hooks into the event loop.

Faults are applied by a `Relay`. Each connection has one relay, in the node that can identify both
parties. For a client connection, that is the node that accepted the connection. For a connection
between nodes, it is the node that opened the connection. Clients use separate listeners, which
distinguish them from nodes.

See docs/design/testing.md#the-simulation-and-the-test-kit.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable
from typing import Any

from minikafka.runtime.fast_loop import FastLoop
from minikafka.server.settings.keys.listeners import parse_protocol_map
from minikafka.testing.ipc.shared_files import ClientNotes
from minikafka.testing.ipc.specs import CLIENTS, NODE_LISTENERS, LinkFault, NodeSpec, Peer
from minikafka.testing.node.relay import Relay


class Network:
    """Tracks the connections of a test node, and applies the injected network faults to them."""

    def __init__(self, spec: NodeSpec, notes: ClientNotes) -> None:
        self._notes = notes
        self._node = spec.node_id
        self.protocols = parse_protocol_map(spec.config["listener.security.protocol.map"])
        self.node_by_port = spec.node_by_port
        self._relays: dict[Relay, None] = {}
        self._client_relays: dict[tuple[object, ...], Relay] = {}
        self._faults: list[LinkFault] = []
        self._holds: list[LinkFault] = []
        self._changed = asyncio.Event()

    def relay(self, protocol: Any, peer: Peer) -> Relay:
        """Wrap the asyncio protocol of a new connection in a `Relay`, a protocol that forwards the
        data and applies injected network faults.
        """
        return Relay(protocol, peer, self._update)

    async def reachable(self, peer: int) -> None:
        """Wait until no fault cuts the link to the node `peer` in either direction."""
        while any(f.is_cut for way in self._matching(self._faults, peer, None) for f in way):
            await self._changed.wait()

    def set_faults(self, faults: Iterable[Any]) -> None:
        """Replace the injected network faults, and apply the new ones to all open connections."""
        self._faults = [LinkFault(*each) for each in faults]
        self._update_all()
        self._changed.set()
        self._changed.clear()

    def hold_clients(self, is_held: bool) -> None:
        """Hold back all incoming client requests if `is_held` is true, or else release them."""
        self._holds = [LinkFault([CLIENTS], [self._node], is_cut=True)] if is_held else []
        self._update_all()

    def drop(self, links: Iterable[Any]) -> None:
        """Close this node's connections that match one of `links`. Each item is a `LinkFault` tuple
        that names sources, targets and optionally a client id.
        """
        selected = [LinkFault(*each) for each in links]
        for relay in list(self._relays):
            if any(self._matching(selected, relay.peer, relay.client_id)):
                relay.drop()

    def relay_at(self, address: tuple[object, ...]) -> Relay | None:
        """Return the fault-injecting wrapper of the client connection that comes from this (host,
        port), or None if there is no such connection.
        """
        return self._client_relays.get(address)

    def client_ids(self, only_writers: bool = False) -> list[str]:
        """Return the client id of each open client connection that has sent a request.

        A connection that stayed open during a cluster reset is included only if it has been used
        since that reset. With `only_writers`, the request must have been Produce.
        """
        return [
            relay.client_id
            for relay in self._relays
            if relay.client_id is not None and relay.has_socket and not relay.is_dormant
            if relay.has_written or not only_writers
        ]

    def note_clients(self) -> None:
        """Note the clients that are connected now, although they may have been silent for long."""
        for relay in self._client_relays.values():
            # A network fault can keep a client with TLS from ever revealing its id.
            is_known = relay.client_id is not None or bool(self._faults)
            if is_known and relay.has_socket and not relay.is_dormant:
                # A consumer may be waiting for a fetch that it sent before the notes were cleared.
                self._notes.add_client(relay.client_id or "", is_working=not relay.only_produces)

    def has_spared(self) -> bool:
        """Return whether any producer connection that was kept open during an earlier cluster reset
        is still open.
        """
        return any(relay.was_spared and relay.has_socket for relay in self._relays)

    def close_clients(self, keep: Collection[str], spare_producers: bool) -> list[str]:
        """Close the connections of all clients whose client id is not in `keep`, and return the ids
        of those clients.

        Idle producers stay connected if `spare_producers` is true, but their ids are still
        returned. The module `left_over` explains why. A producer connection that an earlier call
        left open and that has not been used since also stays open, and its id is not returned.
        """
        closed = [client for client in self.client_ids() if client not in keep]
        for relay in list(self._relays):
            if relay.client_id is None or (relay.client_id in keep and relay.has_socket):
                continue
            is_idle = relay.has_socket and not relay.inward.size_bytes
            if relay.only_produces and is_idle and (spare_producers or relay.is_dormant):
                relay.was_spared = relay.is_dormant = True
            else:
                relay.drop()
        return closed

    def _update_all(self) -> None:
        for relay in list(self._relays):
            self._update(relay)

    def _update(self, relay: Relay) -> None:
        if relay.is_closing() and not relay.has_socket:
            self._relays.pop(relay, None)
            if self._client_relays.get(relay.address) is relay:
                del self._client_relays[relay.address]
                if relay.client_id is None:  # For example, its TLS handshake has failed.
                    self._notes.add_client("")
            return
        self._relays[relay] = None
        if relay.peer == CLIENTS:
            self._client_relays[relay.address] = relay
            if relay.client_id is not None and relay.has_socket and not relay.is_dormant:
                self._notes.add_client(relay.client_id)
        inward, outward = self._matching(self._faults + self._holds, relay.peer, relay.client_id)
        relay.outward.set_faults(outward)
        relay.inward.set_faults(inward)

    def _matching(
        self, faults: list[LinkFault], peer: Peer, client_id: str | None
    ) -> tuple[list[LinkFault], list[LinkFault]]:
        """Return two lists: the faults for traffic from `peer`, and the faults for traffic to
        `peer`.
        """
        if peer == self._node:
            return [], []
        faults = [f for f in faults if peer != CLIENTS or f.client in (None, client_id)]
        return (
            [f for f in faults if peer in f.sources and self._node in f.targets],
            [f for f in faults if self._node in f.sources and peer in f.targets],
        )


class NodeLoop(FastLoop):
    """An event loop that wraps a test node's connections, so that injected network faults can delay
    or block their data.
    """

    network: Network

    async def create_server(  # type: ignore[override]  # The broker uses only this signature.
        self, factory: Callable[[], Any], host: str | list[str] | None, port: int, **options: Any
    ) -> Any:
        # For a host given as a string, uvloop imports the IDNA codec, which takes 3 ms.
        hosts: Any = [host.encode()] if isinstance(host, str) else host
        return await super().create_server(factory, hosts, port, **options)

    # The broker uses only this signature.
    async def connect_accepted_socket(  # type: ignore[override]
        self, factory: Callable[[], Any], sock: Any
    ) -> Any:
        def accept() -> Any:
            connection = factory()
            if connection.listener in NODE_LISTENERS:
                return connection
            relay = self.network.relay(connection, CLIENTS)
            relay.is_encrypted = self.network.protocols.get(connection.listener, "").endswith("SSL")
            return relay

        return await super().connect_accepted_socket(accept, sock)

    async def create_connection(  # type: ignore[override]  # The broker uses only this signature.
        self, factory: Callable[[], Any], host: str, port: int, **options: Any
    ) -> tuple[Any, Any]:
        peer = self.network.node_by_port.get(port)
        if peer is None:
            return await super().create_connection(factory, host, port, **options)
        await self.network.reachable(peer)
        _, relay = await super().create_connection(
            lambda: self.network.relay(factory(), peer), host, port, **options
        )
        return relay, relay.inner
