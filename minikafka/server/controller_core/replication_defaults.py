"""Chooses the replication factor of new topics, and a new cluster's `min.insync.replicas`.

Kafka's default is 1 for both, so even a large cluster keeps a single copy of a record. These
defaults follow the size of the cluster instead. A minimum of two is stored only where topics get
three replicas, because a topic with two would then refuse records whenever one broker restarts.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.safeguards import MIN_ISR, REPLICAS, is_on

if TYPE_CHECKING:
    from minikafka.server.controller_core.state import ControllerState

_MIN_ISR: Final = BrokerSettings.min_insync_replicas
_SAFE_FACTOR: Final = 3
_SAFE_MIN_ISR: Final = 2


def default_replication_factor(state: ControllerState) -> int:
    """Return the replication factor of a new topic whose request leaves it open."""
    settings, image = state.settings, state.image
    if not is_on(REPLICAS, settings):
        return settings.default_replication_factor
    least = least_default_factor(state.voter_count(), _MIN_ISR.stored_in(image.cluster_configs))
    # A fenced broker counts, so that a topic that is created during a restart has all its copies.
    usable_count = sum(not broker.is_cordoned for broker in image.brokers.values())
    return max(least, min(usable_count, _SAFE_FACTOR))


def least_default_factor(voter_count: int, stored_min_isr: int | None) -> int:
    """Return the replicas that a default topic needs, even if it must wait for more brokers."""
    return _SAFE_FACTOR if stored_min_isr == _SAFE_MIN_ISR and voter_count >= _SAFE_FACTOR else 1


def first_min_insync_replicas(state: ControllerState) -> int:
    """Return the `min.insync.replicas` that a new cluster stores, before any broker registers."""
    settings = state.settings
    if not is_on(MIN_ISR, settings):
        return settings.min_insync_replicas
    if not is_on(REPLICAS, settings):
        factor = settings.default_replication_factor
    else:
        factor = min(state.voter_count(), settings.offsets_topic_replication_factor)
    return _SAFE_MIN_ISR if factor >= _SAFE_FACTOR else 1
