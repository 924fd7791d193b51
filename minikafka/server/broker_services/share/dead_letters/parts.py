"""The broker components that are needed to write dead letters."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from random import Random

    from minikafka.runtime.clock import WallClock
    from minikafka.runtime.tasks import Scope
    from minikafka.server.broker_services.broker_channels import BrokerChannels
    from minikafka.server.broker_services.controller import Controller
    from minikafka.server.coordinators.share_service import ShareCoordinators
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.replication.appending import RecordAppender
    from minikafka.server.replication.purgatory import Purgatory
    from minikafka.server.replication.replica_manager import ReplicaManager
    from minikafka.server.settings.broker import BrokerSettings


class DeadLetterParts(NamedTuple):
    """The broker components that `DeadLetterWriter` depends on.

    At shutdown, `coordinators` is closed before the task scope `scope`, so the writer checks
    `coordinators` before it starts a task.
    """

    settings: BrokerSettings
    image: MetadataImage
    replicas: ReplicaManager
    appender: RecordAppender
    purgatory: Purgatory
    channels: BrokerChannels
    controller: Controller
    coordinators: ShareCoordinators
    wall_clock: WallClock
    random: Random
    scope: Scope
