"""Connects a broker's transaction coordinators with the partition leaders."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.broker_services.transactions.add_partitions_to_txn_manager import (
    AddPartitionsToTxnManager,
)
from minikafka.server.broker_services.transactions.marker_channel_manager import (
    TransactionMarkerChannelManager,
)
from minikafka.server.coordinators.transaction_service import transaction_coordinators

if TYPE_CHECKING:
    from minikafka.server.broker_services.broker_channels import BrokerChannels
    from minikafka.server.broker_services.producer_ids import ProducerIdManager
    from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
    from minikafka.server.coordinators.runtime.interfaces import BrokerParts
    from minikafka.server.coordinators.transaction.coordinator_shard import (
        TransactionCoordinatorShard,
    )
    from minikafka.server.settings.broker import BrokerSettings


class TransactionManagers:
    """Holds a broker's transaction `coordinators`, its sender of `markers` and its `verifier`."""

    def __init__(
        self,
        settings: BrokerSettings,
        broker: BrokerParts,
        producer_ids: ProducerIdManager,
        channels: BrokerChannels,
    ) -> None:
        self.coordinators: CoordinatorRuntime[TransactionCoordinatorShard] = (
            transaction_coordinators(settings, broker, producer_ids.next, lambda: self.markers)
        )
        self.markers: TransactionMarkerChannelManager = TransactionMarkerChannelManager(
            self.coordinators, broker, channels
        )
        self.verifier = AddPartitionsToTxnManager(settings, self.coordinators, broker, channels)
