"""A fixture for tests of the controller's liveness check, which watches broker 1."""

import asyncio
from uuid import UUID

from minikafka.runtime.tasks import Scope
from minikafka.server.controller_runtime.liveness import BrokerLiveness
from minikafka.server.metadata.broker_image import BrokerImage, Endpoint
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import MetadataImage


class Watched:
    """Watches broker 1. `news` receives the id and the epoch of each broker that is found dead."""

    def __init__(self, scope: Scope, host: str = "127.0.0.1") -> None:
        self.news: asyncio.Queue[tuple[int, int]] = asyncio.Queue()
        self.image = MetadataImage()
        self.host = host
        self.liveness = BrokerLiveness(
            own_broker_id=0,
            listener_name="PLAINTEXT",
            scope=scope,
            on_dead=lambda broker_id, epoch: self.news.put_nowait((broker_id, epoch)),
        )
        self.liveness.begin(self.image)

    def register(self, epoch: int, port: int) -> None:
        self.show(epoch, port)
        self.publish()

    def show(self, epoch: int, port: int) -> None:
        endpoints = [Endpoint("PLAINTEXT", self.host, port)]
        self.image.brokers[1] = BrokerImage(
            1, epoch, UUID(int=epoch), endpoints, {}, None, False, False, []
        )

    def publish(self) -> None:
        delta = MetadataDelta()
        delta.changed_brokers.add(1)
        self.liveness.publish(self.image, delta)
