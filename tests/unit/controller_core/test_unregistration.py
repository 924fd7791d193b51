"""Tests UnregisterBroker and UnregisterController, which remove a node from the metadata."""

from typing import Any

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from minikafka.protocol.messages.controller_registration import ControllerRegistrationRequest
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from minikafka.protocol.messages.unregister_controller import UnregisterControllerRequest


def unregister(bench: Any, broker_id: int) -> None:
    request = UnregisterBrokerRequest(broker_id=broker_id)
    assert bench.take(bench.decide(request, 0)).error_code == ErrorCode.NONE


def create(bench: Any, name: str, *replicas: int) -> None:
    assignment = CreatableReplicaAssignment(partition_index=0, broker_ids=list(replicas))
    topic = CreatableTopic(
        name=name, num_partitions=-1, replication_factor=-1, assignments=[assignment]
    )
    bench.take(bench.decide(CreateTopicsRequest(topics=[topic])))


def test_leaderships_move_to_other_brokers(bench: Any) -> None:
    bench.up(2)
    create(bench, "orders", 2, 1)
    unregister(bench, 2)
    assert list(bench.image.brokers) == [1]
    partition = bench.partition("orders")
    assert (partition.leader, partition.isr, partition.replicas) == (1, [1], [2, 1])


def test_heartbeats_are_rejected_until_the_broker_registers_again(bench: Any) -> None:
    create(bench, "orders", 1)
    epoch = bench.image.brokers[1].epoch
    unregister(bench, 1)
    assert bench.partition("orders").leader == -1
    late = BrokerHeartbeatRequest(broker_id=1, broker_epoch=epoch)
    with pytest.raises(KafkaError, match="STALE_BROKER_EPOCH"):
        bench.decide(late, 0)
    bench.up(1)
    assert bench.partition("orders").leader == 1


def test_unknown_broker_is_rejected(bench: Any) -> None:
    with pytest.raises(KafkaError) as refused:
        unregister(bench, 55)
    assert refused.value.code is ErrorCode.BROKER_ID_NOT_REGISTERED
    assert refused.value.message == "Broker ID 55 is not currently registered"


def test_only_another_registered_controller_can_be_unregistered(bench: Any) -> None:
    def refusal(controller_id: int) -> ErrorCode:
        with pytest.raises(KafkaError) as refused:
            bench.decide(UnregisterControllerRequest(controller_id=controller_id), 0)
        return refused.value.code

    for controller_id in (1, 2):
        bench.take(bench.decide(ControllerRegistrationRequest(controller_id=controller_id), 0))
    assert refusal(1) is ErrorCode.INVALID_REQUEST
    bench.take(bench.decide(UnregisterControllerRequest(controller_id=2), 0))
    assert list(bench.image.controllers) == [1]
    assert refusal(2) is ErrorCode.CONTROLLER_ID_NOT_REGISTERED
    bench.image.features["metadata.version"] = 32
    assert refusal(2) is ErrorCode.UNSUPPORTED_VERSION
