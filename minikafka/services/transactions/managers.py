"""Connects the transaction coordinators of a broker with the leaders of partitions."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.coordinators.transaction_service import transaction_coordinators
from minikafka.services.transactions.add_partitions_to_txn_manager import AddPartitionsToTxnManager
from minikafka.services.transactions.broker_channels import BrokerChannels
from minikafka.services.transactions.marker_channel_manager import TransactionMarkerChannelManager

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
    from minikafka.coordinators.runtime.interfaces import BrokerParts
    from minikafka.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
    from minikafka.metadata.delta import MetadataDelta
    from minikafka.metadata.image import MetadataImage
    from minikafka.protocol.types import Message
    from minikafka.runtime.tasks import Scope
    from minikafka.security.channel_builder import ChannelBuilder
    from minikafka.services.producer_ids import ProducerIdManager
    from minikafka.settings.broker import BrokerSettings


class TransactionManagers:
    """Owns the transaction coordinators of a broker, `coordinators`, and the senders of `markers`
    and of verifications (`verifier`), which share their connections.

    The broker's dispatcher sets `serve_own_request`, before any coordinator is loaded.
    """

    serve_own_request: Callable[[Message, Callable[[Message], None]], None]

    def __init__(
        self,
        settings: BrokerSettings,
        broker: BrokerParts,
        scope: Scope,
        producer_ids: ProducerIdManager,
        channel_builder: ChannelBuilder,
    ) -> None:
        self._channels = BrokerChannels(
            settings,
            broker.image,
            channel_builder,
            scope,
            lambda *asked: self.serve_own_request(*asked),
        )
        self.coordinators: CoordinatorRuntime[TransactionCoordinatorShard] = (
            transaction_coordinators(settings, broker, producer_ids.next, lambda: self.markers)
        )
        self.markers: TransactionMarkerChannelManager = TransactionMarkerChannelManager(
            self.coordinators, broker, self._channels
        )
        self.verifier = AddPartitionsToTxnManager(
            settings, self.coordinators, broker, self._channels
        )

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Follow a committed change of the metadata."""
        if delta.changed_brokers:
            self._channels.brokers_changed()

    def close(self) -> None:
        """The broker stops."""
        self._channels.close()
