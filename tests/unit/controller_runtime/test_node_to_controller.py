"""Tests requests to a controller in another process, including controller failover."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.quorum.listening_controller import ControllerStage

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumRequestPartitionData,
    DescribeQuorumRequestTopicData,
)
from minikafka.protocol.messages.remove_raft_voter import (
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
)
from minikafka.protocol.principal import ANONYMOUS
from minikafka.runtime.tasks import yield_to_loop
from minikafka.server.security.authorizer.caller import Caller

SCHEMA_VERSION = 7
CLIENT = Caller(ANONYMOUS, "192.0.2.9", None)


def creation(name: str, **fields: Any) -> CreateTopicsRequest:
    topic = CreatableTopic(name=name, num_partitions=1, replication_factor=1)
    return CreateTopicsRequest(topics=[topic], **fields)


@pytest.fixture
async def stage(make_node: Any) -> AsyncIterator[ControllerStage]:
    node = await make_node()
    await node.register()
    stage = await ControllerStage(node).start()
    yield stage
    await stage.stop()


@pytest.mark.parametrize(
    "client_host", [None, CLIENT.host, "::1", "::ffff:192.0.2.9", "fe80::1%lo"]
)
async def test_topic_is_created_through_a_remote_controller(
    stage: ControllerStage, client_host: str | None
) -> None:
    stage.known.learn(1, stage.port)
    caller = Caller(ANONYMOUS, client_host, None) if client_host else None
    for expected in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
        answer: Any = await stage.to_controller.handle(
            creation("orders"), SCHEMA_VERSION, "c", caller
        )
        assert answer.topics[0].error_code == expected
    assert "orders" in stage.node.quorum.image.topics


async def test_quorum_is_described_through_a_remote_controller(stage: ControllerStage) -> None:
    stage.known.learn(1, stage.port)
    partition = DescribeQuorumRequestPartitionData(partition_index=0)
    topic = DescribeQuorumRequestTopicData(topic_name="__cluster_metadata", partitions=[partition])
    answer: Any = await stage.to_controller.handle(
        DescribeQuorumRequest(topics=[topic]), 2, "c", CLIENT
    )
    assert answer.topics[0].partitions[0].leader_id == 1


async def test_remote_error_is_raised_like_a_local_error(stage: ControllerStage) -> None:
    stage.known.learn(1, stage.port)
    request = AllocateProducerIdsRequest(broker_id=1, broker_epoch=77)
    with pytest.raises(KafkaError) as refused:
        await stage.to_controller.handle(request, 0, None)
    assert refused.value.code is ErrorCode.STALE_BROKER_EPOCH


async def test_request_waits_for_an_active_controller(stage: ControllerStage) -> None:
    asked = asyncio.ensure_future(stage.to_controller.handle(creation("orders"), 7, "c", CLIENT))
    await yield_to_loop()
    assert not asked.done()
    stage.known.learn(1, stage.port)
    answer: Any = await asked
    assert answer.topics[0].error_code == ErrorCode.NONE


async def test_connection_follows_the_leaders_address_within_an_epoch(
    stage: ControllerStage,
) -> None:
    stage.known.learn(1, stage.port)
    await stage.to_controller.handle(creation("before"), 7, "c", CLIENT)
    moved = await ControllerStage(stage.node).start()
    stage.known.endpoint = ("127.0.0.1", moved.port)
    try:
        await stage.to_controller.handle(creation("after"), 7, "c", CLIENT)
        assert len(moved.listeners.connections) == 1
    finally:
        await moved.stop()


async def test_request_in_flight_is_resent_after_a_failover(
    stage: ControllerStage,
) -> None:
    """After a leader change, the channel stops waiting for the first response."""
    stage.known.learn(1, stage.port)
    stage.node.disk.flush_asked.clear()
    stage.node.disk.let_flush.clear()
    asked = asyncio.ensure_future(stage.to_controller.handle(creation("orders"), 7, "c", CLIENT))
    await stage.node.disk.flush_asked.wait()
    stage.known.learn(1, stage.port)
    stage.node.disk.let_flush.set()
    answer: Any = await asked
    assert answer.topics[0].error_code == ErrorCode.TOPIC_ALREADY_EXISTS


async def test_forwarded_request_is_not_resent_to_a_slow_controller(stage: ControllerStage) -> None:
    stage.known.learn(1, stage.port)
    stage.node.disk.flush_asked.clear()
    stage.node.disk.let_flush.clear()
    asked = [asyncio.ensure_future(stage.to_controller.handle(creation("a"), 7, "c", CLIENT))]
    await stage.node.disk.flush_asked.wait()
    for leader_id in (-1, 1):  # The node loses contact, and finds the leader in the same epoch.
        for callback in stage.known.callbacks:
            callback(leader_id, stage.known.leader_epoch)
        later = stage.to_controller.handle(creation(f"b{leader_id}"), 7, "c", CLIENT)
        asked.append(asyncio.ensure_future(later))
        await yield_to_loop()
    stage.node.disk.let_flush.set()
    answers: Any = await asyncio.gather(*asked)
    assert [each.topics[0].error_code for each in answers] == [ErrorCode.NONE] * 3


async def test_response_of_a_leader_that_removed_itself_is_awaited(stage: ControllerStage) -> None:
    codes = [ErrorCode.NONE, ErrorCode.VOTER_NOT_FOUND]

    async def resign_and_respond(request: Any, version: int) -> RemoveRaftVoterResponse:
        if codes[0] is ErrorCode.NONE:
            stage.known.learn(1, stage.port)  # The stage has only one node to elect.
        return RemoveRaftVoterResponse(error_code=codes.pop(0))

    stage.node.quorum.serve = resign_and_respond
    stage.known.learn(1, stage.port)
    removal = RemoveRaftVoterRequest(cluster_id=None, voter_id=1)
    for expected in tuple(codes):
        answer: Any = await stage.to_controller.handle(removal, 0, "c", CLIENT)
        assert answer.error_code == expected


async def test_failover_abandons_a_connection_to_an_unresponsive_controller(
    stage: ControllerStage,
) -> None:
    """The old controller neither responds nor refuses connections, as after a power failure."""
    reached, release = asyncio.Event(), asyncio.Event()

    async def say_nothing(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        reached.set()
        await release.wait()
        writer.close()

    async with await asyncio.start_server(say_nothing, "127.0.0.1", 0) as silent:
        stage.known.learn(2, silent.sockets[0].getsockname()[1])
        request = creation("orders", timeout_ms=10_000)
        asked = asyncio.ensure_future(stage.to_controller.handle(request, 7, "c", CLIENT))
        await reached.wait()
        stage.known.learn(1, stage.port)
        answer: Any = await asked
        release.set()
    assert answer.topics[0].error_code == ErrorCode.NONE


async def test_request_to_an_inactive_controller_times_out(
    stage: ControllerStage,
) -> None:
    await stage.node.quorum.stop()
    stage.known.learn(1, stage.port)
    for caller in (None, CLIENT):
        with pytest.raises(KafkaError) as over:
            await stage.to_controller.handle(creation("orders", timeout_ms=100), 7, "c", caller)
        assert over.value.code is ErrorCode.REQUEST_TIMED_OUT


async def test_request_times_out_without_a_controller(stage: ControllerStage) -> None:
    with pytest.raises(KafkaError) as over:
        await stage.to_controller.handle(creation("orders", timeout_ms=100), 7, "c", CLIENT)
    assert over.value.code is ErrorCode.REQUEST_TIMED_OUT


async def test_pending_request_fails_when_the_node_stops(stage: ControllerStage) -> None:
    asked = asyncio.ensure_future(stage.to_controller.handle(creation("orders"), 7, "c", CLIENT))
    await yield_to_loop()
    stage.to_controller.close()
    with pytest.raises(KafkaError) as stopped:
        await asked
    assert stopped.value.code is ErrorCode.NOT_CONTROLLER
