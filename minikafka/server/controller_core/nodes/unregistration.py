"""Handles UnregisterBroker, which permanently removes a broker from the cluster (KIP-631).

The broker leaves every ISR and its registration is deleted. If the broker is still running, its
heartbeats are rejected, and it must be restarted to register again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.unregister_broker import (
    UnregisterBrokerRequest,
    UnregisterBrokerResponse,
)
from minikafka.protocol.records.metadata.unregister_broker_record import UnregisterBrokerRecord
from minikafka.server.controller_core.decision import Decision
from minikafka.server.controller_core.replicas.leadership import handle_broker_offline

if TYPE_CHECKING:
    from minikafka.server.controller_core.decision import ControllerRequestContext
    from minikafka.server.controller_core.state import ControllerState


def unregister_broker(
    state: ControllerState, request: UnregisterBrokerRequest, context: ControllerRequestContext
) -> Decision[UnregisterBrokerResponse]:
    """Delete a broker's registration. Raises `BROKER_ID_NOT_REGISTERED` if there is none."""
    broker = state.image.brokers.get(request.broker_id)
    if broker is None:
        raise KafkaError(
            ErrorCode.BROKER_ID_NOT_REGISTERED,
            f"Broker ID {request.broker_id} is not currently registered",
        )
    records = [
        *handle_broker_offline(state, broker.broker_id),
        UnregisterBrokerRecord(broker_id=broker.broker_id, broker_epoch=broker.epoch),
    ]
    return Decision(records, UnregisterBrokerResponse(), atomic=False)
