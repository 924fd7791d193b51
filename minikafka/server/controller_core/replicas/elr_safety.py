"""Keeps eligible leader replicas safe when `min.insync.replicas` changes (KIP-966).

A replica is eligible because the ISR was smaller than the minimum at the time when the replica left
the ISR. Changing the minimum invalidates that reasoning, so it also clears the eligible replicas of
the affected topics.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.records.metadata.clear_elr_record import ClearElrRecord
from minikafka.server.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.server.controller_core.state import ControllerState
    from minikafka.server.metadata.image import ConfigResource

MIN_INSYNC_REPLICAS = "min.insync.replicas"


def elr_records(
    state: ControllerState, resource: ConfigResource, changed: Mapping[str, str | None]
) -> list[ClearElrRecord]:
    """Return a list with the metadata record that clears the eligible leader replicas (ELR) after a
    change to the `min.insync.replicas` of a topic or of the brokers.

    The list is empty if that config is not among the changes or the ELR feature is disabled.
    """
    if MIN_INSYNC_REPLICAS not in changed or not state.elr_enabled:
        return []
    kind, name = resource
    if kind == TOPIC_RESOURCE:
        return [ClearElrRecord(topic_name=name)]
    return [ClearElrRecord(topic_name="")] if kind == BROKER_RESOURCE else []


def check_min_insync_replicas(
    state: ControllerState, resource: ConfigResource, changed: Mapping[str, str | None]
) -> None:
    """Reject changes that would let brokers disagree on `min.insync.replicas`.

    The check applies only while the eligible leader replicas feature is enabled.
    """
    if MIN_INSYNC_REPLICAS not in changed or not state.elr_enabled:
        return
    kind, name = resource
    if kind != BROKER_RESOURCE:
        return
    if name:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        )
    if changed[MIN_INSYNC_REPLICAS] is None:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
        )
