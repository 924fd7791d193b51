"""An active controller with a real listener, and a channel to it from another node."""

import asyncio
from collections.abc import Callable
from random import Random
from typing import Any

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.runtime.clock import WallClock
from minikafka.server.api.served_apis import SERVED_BY_CONTROLLER
from minikafka.server.broker_services.node_services import ControllerServices
from minikafka.server.controller_runtime.node_to_controller import NodeToControllerChannel
from minikafka.server.dispatch.dispatcher import Dispatcher
from minikafka.server.network.listeners import Listeners
from minikafka.server.security.channel_builder import ChannelBuilder
from minikafka.server.settings.keys.listeners import Listener

NO_NODE = -1


class KnownLeader:
    """A stand-in for the quorum of another node. It holds the leader's id and endpoint."""

    def __init__(self, node_id: int, cluster_id: str) -> None:
        self.node_id = node_id
        self.cluster_id = cluster_id
        self.is_leader = False
        self.channel_builder = ChannelBuilder()
        self.leader_id = NO_NODE
        self.leader_epoch = 0
        self.endpoint: tuple[str, int] | None = None
        self.callbacks: list[Callable[[int, int], None]] = []
        self.on_leader_change = self.callbacks.append

    def leader_endpoint(self) -> tuple[str, int] | None:
        return self.endpoint

    def address_failed(self, node_id: int, address: tuple[str, int]) -> None:
        """Keep the endpoint, because this stand-in knows no other."""

    def learn(self, leader_id: int, port: int) -> None:
        self.leader_id, self.leader_epoch = leader_id, self.leader_epoch + 1
        self.endpoint = ("127.0.0.1", port)
        for callback in self.callbacks:
            callback(self.leader_id, self.leader_epoch)


class ControllerStage:
    """Serves the controller `node` on `port`. `to_controller` is node 2's channel to it."""

    def __init__(self, node: Any) -> None:
        self.node = node
        self.known = KnownLeader(2, node.storage.cluster_id)
        self.to_controller = NodeToControllerChannel(
            own=None,
            quorum=self.known,  # type: ignore[arg-type]  # a partial stand-in
            settings=node.settings,
            random=Random(7),
        )
        self.serve = Dispatcher(services_of(node), SERVED_BY_CONTROLLER).serve
        self.listeners = Listeners(node.settings, node.security)
        self.channels: list[Channel] = []
        self.port = 0

    async def start(self) -> ControllerStage:
        await self.listeners.bind_ports([Listener("CONTROLLER", "127.0.0.1", 0, "PLAINTEXT")])
        await self.listeners.accept(self.serve)
        self.port = self.listeners.addresses[0][2]
        return self

    async def connect(self) -> Channel:
        channel = await open_channel("127.0.0.1", self.port, client_id="2", timeout_s=30)
        self.channels.append(channel)
        return channel

    async def stop(self) -> None:
        self.to_controller.close()
        for channel in self.channels:
            channel.close()
        await self.listeners.drain(5)


def services_of(node: Any) -> ControllerServices:
    return ControllerServices(
        quorum=node.quorum,
        settings=node.settings,
        security=node.security,
        cluster_id=node.storage.cluster_id,
        image=node.quorum.image,
        controller=node.host,
        wall_clock=WallClock(),
        age_clock=node.age_clock,
        random=node.random,
        scope=node.scope,
        loop=asyncio.get_running_loop(),
    )
