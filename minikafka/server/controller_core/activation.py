"""Builds the records that a controller writes when it becomes active or bootstraps a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.records.metadata.abort_transaction_record import AbortTransactionRecord
from minikafka.protocol.records.metadata.begin_transaction_record import BeginTransactionRecord
from minikafka.protocol.records.metadata.config_record import ConfigRecord
from minikafka.protocol.records.metadata.end_transaction_record import EndTransactionRecord
from minikafka.protocol.records.metadata.feature_level_record import FeatureLevelRecord
from minikafka.server.controller_core.replicas.elr_safety import MIN_INSYNC_REPLICAS
from minikafka.server.metadata.features import (
    BOOTSTRAP_LEVELS,
    ELIGIBLE_LEADER_REPLICAS,
    METADATA_VERSION,
)
from minikafka.server.metadata.image import BROKER_RESOURCE
from minikafka.server.metadata.record_versions import FEATURE_3_6_IV1

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.metadata.record_types import MetadataRecord


def bootstrap_feature_records() -> list[FeatureLevelRecord]:
    """Return the feature records that formatting a new cluster writes to `bootstrap.checkpoint`."""
    return [FeatureLevelRecord(name=name, feature_level=level) for name, level in BOOTSTRAP_LEVELS]


def activation_records(
    state: ControllerState, bootstrap: Sequence[MetadataRecord], *, in_transaction: bool
) -> list[MetadataRecord]:
    """Return the records that a controller must write first after it becomes active.

    The records abort any transaction that the previous controller left open. A log without a
    metadata.version belongs to a new cluster, so it also gets the bootstrap records. These are
    wrapped in a transaction if their metadata.version supports transactions.
    """
    records: list[MetadataRecord] = []
    if in_transaction:
        records.append(AbortTransactionRecord(reason="Controller failover"))
    if METADATA_VERSION not in state.image.features:
        records += _bootstrap_transaction(state, bootstrap)
    return records


def _bootstrap_transaction(
    state: ControllerState, bootstrap: Sequence[MetadataRecord]
) -> list[MetadataRecord]:
    records = [*bootstrap]
    levels = {r.name: r.feature_level for r in bootstrap if isinstance(r, FeatureLevelRecord)}
    if levels.get(ELIGIBLE_LEADER_REPLICAS):
        # Eligible leader replicas depend on min.insync.replicas, so all brokers must agree on its
        # value. It becomes a cluster-wide config and can no longer be set per broker.
        records.append(
            ConfigRecord(
                resource_type=BROKER_RESOURCE,
                resource_name="",
                name=MIN_INSYNC_REPLICAS,
                value=str(state.settings.min_insync_replicas),
            )
        )
    if levels.get(METADATA_VERSION, 0) < FEATURE_3_6_IV1:
        return records
    return [BeginTransactionRecord(name="Bootstrap records"), *records, EndTransactionRecord()]
