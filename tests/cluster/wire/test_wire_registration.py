"""Tests broker registration and heartbeats on the controller listener, with a fake broker.

Every test here also passes against Apache Kafka (MINIKAFKA_INTEROP_TARGET=kafka).
"""

from collections.abc import Iterator
from typing import Any
from uuid import UUID, uuid4

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.alter_partition import AlterPartitionRequest
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from minikafka.protocol.messages.broker_registration import (
    BrokerRegistrationRequest,
    Feature,
    Listener,
)
from minikafka.protocol.messages.describe_cluster import DescribeClusterRequest
from minikafka.protocol.messages.envelope import EnvelopeRequest

BROKER_ID = 4077
FAR = 1 << 40


class FakeBroker:
    """Sends registrations and heartbeats for a broker that does not exist."""

    def __init__(self, broker: RunningBroker, peer: Peer) -> None:
        self.peer = peer
        with Peer(broker.host, broker.port) as client:
            about = ApiVersionsRequest(client_software_name="x", client_software_version="1")
            self.features = [
                Feature(
                    name=found.name,
                    min_supported_version=found.min_version,
                    max_supported_version=found.max_version,
                )
                for found in client.call(about, 4).supported_features
            ]
            self.cluster_id = client.call(DescribeClusterRequest(), 1).cluster_id
        self.directory = uuid4()

    def register(self, **fields: Any) -> Any:
        request = BrokerRegistrationRequest(
            broker_id=BROKER_ID,
            cluster_id=self.cluster_id,
            incarnation_id=UUID(int=7),
            listeners=[Listener(name="PLAINTEXT", host="127.0.0.1", port=9)],
            features=self.features,
            rack=None,
            log_dirs=[self.directory],
        )
        for name, value in fields.items():
            setattr(request, name, value)
        return self.peer.call(request, 4)

    def heartbeat(self, epoch: int, **fields: Any) -> Any:
        request = BrokerHeartbeatRequest(broker_id=BROKER_ID, broker_epoch=epoch)
        for name, value in fields.items():
            setattr(request, name, value)
        return self.peer.call(request, 2)


@pytest.fixture
def fake_broker(own_broker: RunningBroker) -> Iterator[FakeBroker]:
    with Peer(own_broker.host, own_broker.controller_port) as peer:
        yield FakeBroker(own_broker, peer)


def foo(lowest: int, highest: int) -> Feature:
    """Return a supported range for a feature that the cluster has not finalized."""
    return Feature(name="foo", min_supported_version=lowest, max_supported_version=highest)


def test_invalid_registrations_are_rejected(fake_broker: FakeBroker) -> None:
    features = fake_broker.features
    for code, fields in (
        (ErrorCode.INCONSISTENT_CLUSTER_ID, {"cluster_id": "X" * 22}),
        (ErrorCode.INVALID_REGISTRATION, {"features": []}),
        (ErrorCode.UNSUPPORTED_VERSION, {"features": [*features, foo(1, 2)]}),
        (ErrorCode.UNSUPPORTED_VERSION, {"features": [foo(1, 2)]}),
        (ErrorCode.INVALID_REGISTRATION, {"log_dirs": []}),
        (ErrorCode.INVALID_REGISTRATION, {"log_dirs": [UUID(int=1)]}),
        (ErrorCode.INVALID_REGISTRATION, {"log_dirs": [fake_broker.directory] * 2}),
        (ErrorCode.BROKER_ID_NOT_REGISTERED, {"is_migrating_zk_broker": True, "log_dirs": []}),
        (ErrorCode.NONE, {"features": [*features, foo(0, 2)], "listeners": []}),
    ):
        assert fake_broker.register(**fields).error_code == code, fields


def test_first_heartbeat_blocks_registration_of_other_incarnations(fake_broker: FakeBroker) -> None:
    first = fake_broker.register().broker_epoch
    other = fake_broker.register(incarnation_id=UUID(int=8)).broker_epoch
    assert other > first
    assert fake_broker.heartbeat(first).error_code == ErrorCode.STALE_BROKER_EPOCH
    assert fake_broker.register(incarnation_id=UUID(int=9)).broker_epoch > other
    mine = fake_broker.register().broker_epoch
    behind = fake_broker.heartbeat(mine, current_metadata_offset=0)
    assert (behind.error_code, behind.is_caught_up, behind.is_fenced) == (
        ErrorCode.NONE,
        False,
        True,
    )
    late = fake_broker.register(incarnation_id=UUID(int=8))
    assert late.error_code == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    assert fake_broker.register().broker_epoch == mine
    up = fake_broker.heartbeat(mine, current_metadata_offset=FAR)
    assert (up.is_caught_up, up.is_fenced) == (True, False)
    gone = fake_broker.heartbeat(mine, current_metadata_offset=FAR, want_shut_down=True)
    assert (gone.is_fenced, gone.should_shut_down) == (True, True)


def test_controller_responses_to_misdirected_requests(fake_broker: FakeBroker) -> None:
    stale = AlterPartitionRequest(broker_id=BROKER_ID, broker_epoch=3)
    assert fake_broker.peer.call(stale, 3).error_code == ErrorCode.NONE, "nothing is asked for"
    brokers = fake_broker.peer.call(DescribeClusterRequest(), 0)
    assert brokers.error_code == ErrorCode.INVALID_REQUEST
    brokers = fake_broker.peer.call(DescribeClusterRequest(), 1)
    assert brokers.error_code == ErrorCode.MISMATCHED_ENDPOINT_TYPE
    nobody = EnvelopeRequest(request_data=b"abc", client_host_address=b"")
    refused = fake_broker.peer.call(nobody, 0)
    assert refused.error_code == ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE
