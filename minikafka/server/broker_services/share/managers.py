"""Assembles the broker components that serve share groups. The module is imported on first use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.broker_services.share.dead_letters.writer import DeadLetterWriter
from minikafka.server.broker_services.share.led_partition import LeaderParts
from minikafka.server.broker_services.share.partition_manager import SharePartitionManager
from minikafka.server.broker_services.share.persister import Persister
from minikafka.server.settings.group_configs import GroupConfigs

if TYPE_CHECKING:
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.coordinators.runtime.interfaces import BrokerParts


class ShareManagers:
    """The components of a broker that serve share groups.

    `persister` sends requests to the share coordinators, and `partitions` manages the share
    sessions and share partitions.
    """

    def __init__(self, services: BrokerServices, broker: BrokerParts) -> None:
        self.persister = Persister(
            broker,
            services.share_coordinators,
            services.channels,
            services.auto_topic_creation,
            services.random,
        )
        configs = GroupConfigs(services.settings, services.image)
        parts = LeaderParts(
            replicas=services.replicas,
            purgatory=services.purgatory,
            persister=self.persister,
            dead_letters=DeadLetterWriter(services, configs),
            configs=configs,
            loop=services.loop,
            age_clock=services.age_clock,
            wall_clock=services.wall_clock,
            led={},
        )
        self.partitions = SharePartitionManager(
            parts, services.image, services.settings.group_share_max_share_sessions
        )
