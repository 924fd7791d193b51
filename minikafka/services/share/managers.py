"""The parts of a broker that serve share groups; imported when the first is asked for."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.services.share.persister import Persister

if TYPE_CHECKING:
    from random import Random

    from minikafka.coordinators.runtime.interfaces import BrokerParts
    from minikafka.coordinators.share_service import ShareCoordinators
    from minikafka.services.auto_creation import AutoTopicCreationManager
    from minikafka.services.broker_channels import BrokerChannels


class ShareManagers:
    """Owns the `persister`."""

    def __init__(
        self,
        broker: BrokerParts,
        coordinators: ShareCoordinators,
        channels: BrokerChannels,
        auto_creation: AutoTopicCreationManager,
        random: Random,
    ) -> None:
        self.persister = Persister(broker, coordinators, channels, auto_creation, random)
