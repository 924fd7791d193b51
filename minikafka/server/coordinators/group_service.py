"""Sets up a broker's group coordinators, one per partition of `__consumer_offsets` that it
leads.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
from minikafka.server.coordinators.runtime.interfaces import BrokerParts, CoordinatorConfig
lazy from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard

if TYPE_CHECKING:
    from random import Random

    from minikafka.regex.pattern import Pattern
    from minikafka.server.settings.broker import BrokerSettings


def group_coordinators(
    settings: BrokerSettings, random: Random, broker: BrokerParts
) -> CoordinatorRuntime[GroupCoordinatorShard]:
    """Create the component that runs this broker's group coordinators. It loads no partition of
    `__consumer_offsets` until its `start` method is called.
    """
    running_patterns: set[Pattern] = set()

    def make_shard() -> GroupCoordinatorShard:
        return GroupCoordinatorShard(settings, random, broker.image, running_patterns)

    return CoordinatorRuntime(
        CONSUMER_OFFSETS_TOPIC,
        make_shard,
        broker,
        CoordinatorConfig(
            write_timeout_ms=settings.offsets_commit_timeout_ms,
            codec=settings.offsets_topic_compression_codec,
            expiration_interval_ms=settings.offsets_retention_check_interval_ms,
        ),
    )
