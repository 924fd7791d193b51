"""Computes which brokers and replicas are reachable for the clients of one listener.

A broker that lacks the client's listener counts as offline for that client. Fenced brokers are not
listed, but a fenced broker remains the leader of a partition until another leader is elected.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.ids import NO_LEADER
from minikafka.server.api.discovery.endpoints import endpoint_for
from minikafka.server.metadata.directory_ids import is_online_directory

if TYPE_CHECKING:
    from minikafka.server.api.discovery.endpoints import Address
    from minikafka.server.dispatch.context import RequestContext
    from minikafka.server.metadata.image import BrokerImage, PartitionImage


class ListenerView:
    """The brokers and addresses that are available on the listener to which a client connected. The
    view is computed once per request.
    """

    __slots__ = ("_online", "addresses", "brokers")

    def __init__(self, context: RequestContext) -> None:
        self.brokers: dict[int, BrokerImage] = context.services.image.brokers
        # The addresses of all brokers with this listener, including fenced brokers, sorted by id.
        self.addresses: dict[int, Address] = {}
        for broker_id in sorted(self.brokers):
            address = endpoint_for(context, self.brokers[broker_id])
            if address is not None:
                self.addresses[broker_id] = address
        self._online = {
            broker_id for broker_id in self.addresses if not self.brokers[broker_id].fenced
        }

    def listed(self, *, include_fenced: bool = False) -> list[tuple[BrokerImage, Address]]:
        """Return the brokers to advertise to the client, with their addresses, sorted by id."""
        return [
            (self.brokers[broker_id], address)
            for broker_id, address in self.addresses.items()
            if include_fenced or broker_id in self._online
        ]

    def fingerprint(self) -> tuple[object, ...]:
        """Return a cache key that captures each broker's fencing state and log directories, and
        whether the broker has the client's listener.

        Clients with the same key receive the same description of every partition.
        """
        return tuple(
            (broker_id, broker_id in self.addresses, broker.fenced, *broker.log_dirs)
            for broker_id, broker in self.brokers.items()
        )

    def leader(self, partition: PartitionImage) -> int:
        """Return the id of a partition's leader, or -1 if there is no leader or the leader does not
        have the listener to which the client connected.
        """
        return partition.leader if partition.leader in self.addresses else NO_LEADER

    def reachable(self, broker_ids: list[int]) -> list[int]:
        """Return those of the brokers that are unfenced and have the client's listener."""
        return [broker_id for broker_id in broker_ids if broker_id in self._online]

    def offline_replicas(self, partition: PartitionImage) -> list[int]:
        """Return the broker ids of a partition's offline replicas. A replica is offline if its
        broker is fenced or lacks the client's listener, or if its log directory has failed.
        """
        return [
            broker_id
            for position, broker_id in enumerate(partition.replicas)
            if broker_id not in self._online or not self._directory_is_online(partition, position)
        ]

    def _directory_is_online(self, partition: PartitionImage, position: int) -> bool:
        if not partition.directories:
            return True
        online = self.brokers[partition.replicas[position]].log_dirs
        return is_online_directory(partition.directories[position], online)


def alive_controller_id(context: RequestContext) -> int:
    """Return a random unfenced broker to advertise as the controller, or -1 if there is none.

    In KRaft mode every broker forwards admin requests to the active controller, so a random choice
    spreads those requests over the brokers.
    """
    services = context.services
    alive = [broker.broker_id for broker in services.image.brokers.values() if not broker.fenced]
    if not alive:
        return -1
    return sorted(alive)[int(services.random.random() * len(alive))]
