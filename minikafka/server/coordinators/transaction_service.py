"""Sets up a broker's transaction coordinators.

There is one coordinator for each partition of `__transaction_state` that the broker leads.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime
from minikafka.server.coordinators.runtime.interfaces import BrokerParts, CoordinatorConfig
from minikafka.server.metadata.features import TRANSACTION_VERSION
lazy from minikafka.server.coordinators.transaction.coordinator_shard import (
    TransactionCoordinatorShard,
)
lazy from minikafka.server.coordinators.transaction.state import TransactionRules

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.coordinators.decision import Waiter
    from minikafka.server.coordinators.transaction.state import MarkersToWrite
    from minikafka.server.settings.broker import BrokerSettings

_NO_COMPRESSION = 0


def transaction_coordinators(
    settings: BrokerSettings,
    broker: BrokerParts,
    new_producer_id: Callable[[], int],
    markers: Callable[[], Waiter[MarkersToWrite]],
) -> CoordinatorRuntime[TransactionCoordinatorShard]:
    """Create the component that runs this broker's transaction coordinators. It loads no partition
    until its `start` method is called.

    `new_producer_id` returns an unused producer id. `markers` returns the component that sends
    commit and abort markers.
    """

    def transaction_version() -> int:
        return broker.image.features.get(TRANSACTION_VERSION, 0)

    def make_shard() -> TransactionCoordinatorShard:
        rules = TransactionRules(
            max_timeout_ms=settings.transaction_max_timeout_ms,
            expiration_ms=settings.transactional_id_expiration_ms,
            timeout_check_interval_ms=(
                settings.transaction_abort_timed_out_transaction_cleanup_interval_ms
            ),
            transaction_version=transaction_version,
            new_producer_id=new_producer_id,
            markers=markers(),
        )
        return TransactionCoordinatorShard(rules)

    return CoordinatorRuntime(
        TRANSACTION_STATE_TOPIC,
        make_shard,
        broker,
        CoordinatorConfig(
            write_timeout_ms=settings.request_timeout_ms,
            codec=_NO_COMPRESSION,
            expiration_interval_ms=(
                settings.transaction_remove_expired_transaction_cleanup_interval_ms
            ),
        ),
    )
