"""The schema of metadata record type 0, which registers a broker process."""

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
    since,
    tag,
)


class RegisterBrokerRecord(Message, api_key=0, versions=(0, 4), flexible=0):
    broker_id: Int32 = 0
    # minikafka never sets this, because it cannot migrate from ZooKeeper.
    is_migrating_zk_broker: Annotated[Bool, since(2)] = False
    incarnation_id: Uuid = ZERO_UUID
    # The controller uses the metadata log's next offset when a process first registers. A repeated
    # registration keeps the epoch.
    broker_epoch: Int64 = 0
    end_points: list[BrokerEndpoint] = FRESH
    features: list[BrokerFeature] = FRESH
    rack: String | None = ""
    fenced: Bool = True
    in_controlled_shutdown: Annotated[Bool, since(1)] = False
    # The `directory.id` of each log directory that has not failed.
    log_dirs: Annotated[list[Uuid], tag(0, 3)] = FRESH
    # These directories take no new replicas. Null means that the broker has not reported any list
    # yet.
    cordoned_log_dirs: Annotated[list[Uuid] | None, tag(1, 4)] = None


class BrokerEndpoint(Struct):
    name: String = ""
    host: String = ""
    port: Uint16 = 0
    security_protocol: Int16 = 0


class BrokerFeature(Struct):
    name: String = ""
    min_supported_version: Int16 = 0
    max_supported_version: Int16 = 0
