"""A leader that may have been replaced gives no answer that moves a consumer or ends a deletion.

See docs/design/replication.md#a-leader-in-doubt.
"""

import asyncio
from contextlib import closing

import pytest
from harness.promises import shows
from simulation.quorum.fencing_scene import run

from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ConnectionLost
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopic,
)
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
    OffsetFetchResponse,
)
from minikafka.server.node.lifecycle import BrokerLifecycleManager
from minikafka.server.replication.leader import follower_fetches
from minikafka.sim.node import PORT
from minikafka_client import Admin, NewTopic, Producer, TopicPartition

CERTAIN = (ErrorCode.OFFSET_OUT_OF_RANGE, 1)
IN_DOUBT = (ErrorCode.NOT_LEADER_OR_FOLLOWER, "closed")


async def prepare(scene, replicas=None):
    """Let the scene's broker lead a record, and the group that has committed offset 1."""
    replicas = replicas or [scene.broker_id, scene.other_id]
    async with Admin(scene.cluster.bootstrap) as admin:
        for topic in ("__consumer_offsets", "t"):
            await admin.create_topic(NewTopic(topic, assignments={0: replicas}))
        async with Producer(scene.cluster.bootstrap) as producer:
            await producer.send("t", b"value")
        await admin.alter_group_offsets("g", {TopicPartition("t", 0): 1})
    await asyncio.sleep(2)


async def call(scene, request, response, version):
    channel = await open_channel(scene.broker.host, PORT, client_id="test", timeout_s=5)
    with closing(channel):
        return await channel.call_version(request, response, version, 30)


async def fetch(scene, offset=99, last_epoch=-1):
    wanted = FetchPartition(
        fetch_offset=offset, last_fetched_epoch=last_epoch, partition_max_bytes=1000
    )
    request = FetchRequest(topics=[FetchTopic(topic="t", partitions=[wanted])])
    return (await call(scene, request, FetchResponse, 12)).responses[0].partitions[0].error_code


async def delete(scene, offset):
    topic = DeleteRecordsTopic(name="t", partitions=[DeleteRecordsPartition(offset=offset)])
    request = DeleteRecordsRequest(topics=[topic], timeout_ms=1000)
    return (await call(scene, request, DeleteRecordsResponse, 2)).topics[0].partitions[0].error_code


async def committed(scene):
    topics = [OffsetFetchRequestTopic(name="t", partition_indexes=[0])]
    try:
        request = OffsetFetchRequest(group_id="g", topics=topics)
        response = await call(scene, request, OffsetFetchResponse, 7)
    except ConnectionLost:
        return "closed"
    if response.error_code:
        return ErrorCode(response.error_code).name
    return response.topics[0].partitions[0].committed_offset


async def answers(scene):
    return await fetch(scene), await committed(scene)


def isolate(scene):
    for other in scene.others(scene.broker):
        scene.network.cut(scene.broker.host, other)


def reconnect(scene):
    for other in scene.others(scene.broker):
        scene.network.heal(scene.broker.host, other)


@pytest.mark.parametrize("topology", ["3", "1+3"])
def test_isolated_leader_doubts_itself_before_it_is_replaced(topology):
    async def scenario(scene):
        await prepare(scene)
        isolate(scene)
        await asyncio.sleep(2)
        assert await answers(scene) == CERTAIN
        await asyncio.sleep(3)
        assert scene.ever_fenced == set()
        assert [await fetch(scene, offset) for offset in (0, 1)] == [ErrorCode.NONE] * 2
        assert await fetch(scene, last_epoch=1) == ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert await fetch(scene, 1, last_epoch=1) == ErrorCode.NOT_LEADER_OR_FOLLOWER
        began_s = scene.loop.now
        assert await answers(scene) == IN_DOUBT
        assert scene.loop.now - began_s == pytest.approx(9, abs=0.3)
        reconnect(scene)
        await asyncio.sleep(10)
        assert await answers(scene) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, "NOT_COORDINATOR")

    run(topology, scenario)


def test_isolated_leader_gives_no_final_answer_to_a_deletion_beyond_its_records():
    """Its log is empty, so a deletion of all records would succeed without the follower."""

    async def scenario(scene):
        await prepare(scene)
        before = [await delete(scene, offset) for offset in (99, -1)]
        isolate(scene)
        await asyncio.sleep(5)
        return before, [await delete(scene, offset) for offset in (99, -1, 1, -2)]

    before, in_doubt = run("1+3", scenario)
    assert before == [ErrorCode.OFFSET_OUT_OF_RANGE, ErrorCode.NONE]
    assert in_doubt[:2] == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 2
    assert in_doubt[2:] == [ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE]


def test_isolated_active_controller_doubts_itself_before_it_is_replaced():
    async def scenario(scene):
        scene.broker, scene.broker_id = scene.controller, scene.controller_id
        await prepare(scene)
        isolate(scene)
        await scene.fenced_after_s(scene.broker_id)
        return await answers(scene)

    assert run("3", scenario) == IN_DOUBT


@pytest.mark.parametrize("is_planted", [False, True])
def test_leader_that_wakes_up_after_its_replacement_doubts_itself(monkeypatch, is_planted):
    """Its heartbeats are answered again, but it has not received the new metadata yet."""

    async def scenario(scene):
        await prepare(scene)
        # A fetch that waits in the socket would count as a sign of life from the follower.
        scene.network.cut(scene.broker.host, scene.cluster.nodes[scene.other_id].host, both=True)
        await asyncio.sleep(0.1)
        scene.broker.machine.pause()
        await scene.fenced_after_s(scene.broker_id)
        monkeypatch.setattr(scene.broker.broker.quorum._driver, "step", lambda event: None)
        scene.broker.machine.resume()
        await asyncio.sleep(1)
        return await fetch(scene)

    if is_planted:
        monkeypatch.setattr(BrokerLifecycleManager, "has_steady_session", lambda _: True)
    assert run("1+3", scenario) == (CERTAIN if is_planted else IN_DOUBT)[0]


def test_held_lookup_is_answered_when_the_outage_ends():
    async def scenario(scene):
        await prepare(scene)
        scene.controller.crash(power=False)
        follower = scene.cluster.nodes[scene.other_id]
        follower.machine.pause()
        await asyncio.sleep(6)
        lookup = asyncio.ensure_future(committed(scene))
        await asyncio.sleep(3)
        assert not lookup.done()
        follower.machine.resume()
        return await lookup, await answers(scene)

    assert run("1+3", scenario) == (1, CERTAIN)


@pytest.mark.parametrize("is_planted", [False, True])
def test_leader_without_a_controller_answers_while_its_followers_fetch(monkeypatch, is_planted):
    """The partitions are idle, so only the followers' sessions show that they still fetch."""

    async def scenario(scene):
        await prepare(scene)
        scene.controller.crash(power=False)
        await asyncio.sleep(12)
        return await answers(scene)

    if is_planted:
        monkeypatch.setattr(follower_fetches, "_heard_ms", lambda _, each: each.last_fetch_ms)
    assert run("1+3", scenario) == (IN_DOUBT if is_planted else CERTAIN)


def test_leader_with_a_steady_session_answers_although_a_follower_cannot_fetch():
    async def scenario(scene):
        await prepare(scene)
        scene.network.cut(scene.broker.host, scene.cluster.nodes[scene.other_id].host)
        await asyncio.sleep(12)
        return await answers(scene)

    assert run("1+3", scenario) == CERTAIN


def test_only_replica_answers_while_it_is_isolated():
    async def scenario(scene):
        await prepare(scene, [scene.broker_id])
        isolate(scene)
        await asyncio.sleep(12)
        return await answers(scene)

    assert run("1+3", scenario) == CERTAIN


@shows("A leader that is isolated or paused", "Stop an isolated node.")
@pytest.mark.parametrize("is_stopped", [False, True])
def test_leader_that_is_replaced_within_half_a_session_does_not_doubt_itself_yet(is_stopped):
    async def scenario(scene):
        await prepare(scene)
        isolate(scene)
        other = scene.cluster.nodes[scene.other_id]
        async with Admin(other.address) as admin:
            await admin.unregister_broker(scene.broker_id)
        async with Producer(other.address, acks=1, enable_idempotence=False) as producer:
            await producer.send_many("t", [b"value"] * 5)
        if is_stopped:
            scene.broker.crash(power=False)
            scene.broker = other
        return await fetch(scene, 3)

    assert run("1+3", scenario) == (ErrorCode.NONE if is_stopped else CERTAIN[0])
