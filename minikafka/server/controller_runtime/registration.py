"""Registers this controller's listeners and features with the active controller (KIP-919)."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.controller_registration import (
    ControllerRegistrationRequest,
    Feature,
    Listener,
)
from minikafka.server.metadata.features import SUPPORTED
from minikafka.server.metadata.record_versions import FEATURE_3_7_IV0

if TYPE_CHECKING:
    from collections.abc import Sequence
    from uuid import UUID

    from minikafka.server.controller_runtime.node_to_controller import NodeToControllerChannel
    from minikafka.server.network.listeners import Endpoint
    from minikafka.server.raft_runtime.manager import RaftManager

_LOG = logging.getLogger("minikafka.controller")

SECURITY_PROTOCOLS = {"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

_VERSION = 0
_RETRY_S = 1.0
_TRY_AGAIN = (
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.KAFKA_STORAGE_ERROR,
    ErrorCode.UNKNOWN_SERVER_ERROR,
)
"""The errors after which a controller retries its registration."""


async def stay_registered(
    controller: NodeToControllerChannel,
    quorum: RaftManager,
    node_id: int,
    incarnation_id: UUID,
    endpoints: Sequence[Endpoint],
    has_changed: asyncio.Event,
) -> None:
    """Register this controller, and do so again whenever it is unregistered (KIP-1312) or a late
    request of its previous process has replaced the registration.

    Without a registration, the feature levels could be raised beyond what this node supports.
    The caller sets `has_changed` after each change of the metadata.
    """
    if not quorum.is_leader:
        # A node that must refuse the cluster's feature levels leaves no registration behind.
        await quorum.has_joined.wait()
    while True:
        try:
            await register_controller(controller, node_id, incarnation_id, endpoints)
        except KafkaError as error:  # A refusal is not an unexpected exception.
            _LOG.error("the active controller refused to register this controller: %s", error)
            return
        await asyncio.sleep(_RETRY_S)  # This node may not have replicated its registration yet.
        while quorum.image.metadata_version < FEATURE_3_7_IV0 or (
            (known := quorum.image.controllers.get(node_id))
            and known.incarnation_id == incarnation_id
        ):
            has_changed.clear()
            await has_changed.wait()


async def register_controller(
    controller: NodeToControllerChannel,
    node_id: int,
    incarnation_id: UUID,
    endpoints: Sequence[Endpoint],
) -> None:
    """Register this controller's listeners and features with the active controller.

    Temporary errors are retried until the registration succeeds or the node shuts down. Nothing
    happens if the metadata.version is too old for registrations. Any other error raises
    `KafkaError`.
    """
    request = ControllerRegistrationRequest(
        controller_id=node_id,
        incarnation_id=incarnation_id,
        listeners=[
            Listener(
                name=name, host=host, port=port, security_protocol=SECURITY_PROTOCOLS[protocol]
            )
            for name, host, port, protocol in endpoints
        ],
        features=[
            Feature(name=name, min_supported_version=lowest, max_supported_version=highest)
            for name, (lowest, highest) in SUPPORTED.items()
        ],
    )
    while True:
        try:
            await controller.handle(request, _VERSION, None)
            return
        except KafkaError as error:
            if error.code is ErrorCode.NOT_CONTROLLER:
                return  # The channel returns this error once it is closed.
            if error.code is ErrorCode.UNSUPPORTED_VERSION:
                return
            if error.code not in _TRY_AGAIN:
                raise
            _LOG.info("failed to register this controller, retrying: %s", error)
        await asyncio.sleep(_RETRY_S)
