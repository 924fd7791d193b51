"""Schemas of the BrokerRegistration API (key 62), which registers a broker process with the active
controller (KIP-631).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Bool,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    Uint16,
    Uuid,
    ignorable,
    since,
)


class BrokerRegistrationRequest(Message, api_key=62, versions=(0, 4), flexible=0):
    broker_id: Int32 = 0
    cluster_id: String = ""
    incarnation_id: Uuid = ZERO_UUID
    listeners: list[Listener] = FRESH
    # The controller refuses a broker whose ranges do not include the cluster's finalized levels.
    # Kafka sends a range that starts at level 0 only from version 4 on.
    features: list[Feature] = FRESH
    rack: String | None = ""
    # minikafka's controller refuses a broker that sets this.
    is_migrating_zk_broker: Annotated[Bool, since(1)] = False
    # The `directory.id` of each log directory that has not failed.
    log_dirs: Annotated[list[Uuid], since(2), ignorable] = FRESH
    # The broker reads this from its clean shutdown marker, and sends -1 without one. Unless it
    # equals the registered epoch, the controller assumes a crash.
    previous_broker_epoch: Annotated[Int64, since(3), ignorable] = -1


class Listener(Struct):
    name: String = ""
    host: String = ""
    port: Uint16 = 0
    security_protocol: Int16 = 0


class Feature(Struct):
    name: String = ""
    min_supported_version: Int16 = 0
    max_supported_version: Int16 = 0


class BrokerRegistrationResponse(Message, api_key=62, versions=(0, 4), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    # The broker identifies itself with this epoch in later requests. It is -1 after an error.
    broker_epoch: Int64 = -1
