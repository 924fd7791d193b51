"""The parts of a broker that serve share groups; imported when the first is asked for."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.services.share.persister import Persister

if TYPE_CHECKING:
    from minikafka.services.node_services import BrokerServices


class ShareManagers:
    """Owns the `persister`."""

    def __init__(self, services: BrokerServices) -> None:
        self.persister = Persister(services)
