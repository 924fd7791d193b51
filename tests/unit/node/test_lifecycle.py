"""Tests the broker lifecycle against an active controller in the same process."""

import asyncio
from typing import Any

import pytest
from harness.quorum.controller_node import node_settings

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from minikafka.runtime.entropy import random_uuid
from minikafka.server.metadata.image import BrokerImage
from minikafka.server.node.lifecycle import BrokerLifecycleManager

ENDPOINTS = [("PLAINTEXT", "localhost", 9092, "PLAINTEXT")]
NEVER_MS = "1000000"  # Only event-triggered heartbeats are sent.
TIMEOUT_S = 60


async def _yes() -> bool:
    return True


async def _no() -> bool:
    return False


def make_lifecycle(node: Any, broker_id: int, previous_epoch: int = -1) -> BrokerLifecycleManager:
    settings = node_settings(
        node.storage.metadata_directory,
        node_id=str(broker_id),
        controller_quorum_voters=f"1@localhost:9093,{broker_id}@localhost:9094",
        broker_heartbeat_interval_ms=NEVER_MS,
        initial_broker_registration_timeout_ms="500",
    )
    directory_ids = [random_uuid(node.random)]
    lifecycle = BrokerLifecycleManager(
        settings=settings,
        cluster_id=node.storage.cluster_id,
        incarnation_id=random_uuid(node.random),
        directory_ids=directory_ids,
        previous_broker_epoch=previous_epoch,
        controller=node.host,
        image=node.quorum.image,
        scope=node.scope,
        online_directory_ids=lambda: directory_ids,
        on_registered=lambda: None,
    )
    node.quorum.on_publish(lifecycle.publish)
    return lifecycle


async def join(node: Any, broker_id: int) -> BrokerLifecycleManager:
    lifecycle = make_lifecycle(node, broker_id)
    await lifecycle.register(ENDPOINTS)
    await lifecycle.unfence()
    return lifecycle


async def until_up(node: Any, broker_id: int, *, other_than: int = -1) -> BrokerImage:
    """Wait until the broker is unfenced with an epoch other than `other_than`, and return it."""
    published = asyncio.Event()
    node.quorum.on_publish(lambda image, delta: published.set())
    async with asyncio.timeout(TIMEOUT_S):
        while True:
            found: BrokerImage | None = node.quorum.image.brokers.get(broker_id)
            if found is not None and not found.fenced and found.epoch != other_than:
                return found
            await published.wait()
            published.clear()


async def test_broker_registers_and_is_unfenced(make_node: Any) -> None:
    node = await make_node()
    lifecycle = make_lifecycle(node, 2)
    await lifecycle.register(ENDPOINTS)
    assert node.quorum.image.brokers[2].fenced
    await lifecycle.unfence()
    broker = node.quorum.image.brokers[2]
    assert (broker.fenced, broker.epoch) == (False, lifecycle.broker_epoch)


async def test_unregistered_broker_registers_again(make_node: Any) -> None:
    node = await make_node()
    lifecycle = await join(node, 2)
    before = lifecycle.broker_epoch
    await node.host.handle(UnregisterBrokerRequest(broker_id=2), 0, None)
    found = await until_up(node, 2, other_than=before)
    assert found.epoch == lifecycle.broker_epoch > before


async def test_wrongly_fenced_broker_sends_a_heartbeat_immediately(make_node: Any) -> None:
    node = await make_node()
    lifecycle = await join(node, 2)
    node.host.unreachable.exited[2] = lifecycle.broker_epoch
    node.host.fence_dead_broker(2, lifecycle.broker_epoch)
    await node.quorum.committed(node.quorum.log_end_offset - 1)
    found = await until_up(node, 2)
    assert found.epoch == lifecycle.broker_epoch


async def test_registration_waits_for_a_live_session_but_not_a_dead_one(
    make_node: Any,
) -> None:
    node = await make_node()
    first = await join(node, 2)
    with pytest.raises(KafkaError) as late:
        await make_lifecycle(node, 2).register(ENDPOINTS)
    assert late.value.code is ErrorCode.REQUEST_TIMED_OUT
    node.host.fence_dead_broker(2, first.broker_epoch)
    second = make_lifecycle(node, 2)
    await second.register(ENDPOINTS)
    assert second.broker_epoch > first.broker_epoch


async def test_brokers_acknowledge_a_controlled_shutdown_immediately(make_node: Any) -> None:
    """Periodic heartbeats are disabled, so the shutdown depends on an event-triggered heartbeat."""
    node = await make_node()
    leaving, _staying = await join(node, 2), await join(node, 3)
    await node.create("orders", partitions=2)  # Broker 2 leads one of these partitions.
    await leaving.shut_down(TIMEOUT_S, may_have_majority=_yes)
    broker = node.quorum.image.brokers[2]
    assert (broker.fenced, broker.in_controlled_shutdown) == (True, True)


async def test_controlled_shutdown_gives_up_without_a_majority(make_node: Any) -> None:
    node = await make_node()
    lifecycle = await join(node, 2)
    node.disk.let_flush.clear()
    await lifecycle.shut_down(TIMEOUT_S, may_have_majority=_no)
    assert not node.quorum.image.brokers[2].in_controlled_shutdown
