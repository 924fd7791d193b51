"""Tests that neither abandoned requests nor periodic tasks leave reference cycles.

A node rarely runs full garbage collections, so such cycles would pile up.
"""

import asyncio
import gc
from collections import Counter

import pytest
from harness.protocol.any_message import error_codes
from simulation.security.rights.stage import creating, producing, simulated
from simulation.security.rights.test_rights_of_every_api import young_garbage

from minikafka.protocol.messages import (
    create_topics,
    delete_records,
    fetch,
    join_group,
    share_fetch,
)
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.protocol.messages.sync_group import SyncGroupRequest

WAIT_MS = 6000
SETTINGS = {
    "group.initial.rebalance.delay.ms": "3000",
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}


async def create(stage, name, *replicas):
    """Create a topic with one partition, which b1 leads."""
    assignment = create_topics.CreatableReplicaAssignment(broker_ids=[1, *replicas])
    topic = create_topics.CreatableTopic(
        name=name, num_partitions=-1, replication_factor=-1, assignments=[assignment]
    )
    assert not error_codes(await stage.operate(create_topics.CreateTopicsRequest(topics=[topic])))
    await asyncio.sleep(1)


async def fetching(stage):
    partitions = [fetch.FetchPartition(partition_max_bytes=1000)]
    topics = [fetch.FetchTopic(topic="t", partitions=partitions)]
    return fetch.FetchRequest(max_wait_ms=WAIT_MS, min_bytes=1, topics=topics), 12


async def fetching_in_a_session(stage):
    request, version = await fetching(stage)
    request.session_epoch = 0
    return request, version


async def producing_without_a_follower(stage):
    stage.nodes["b2"].machine.pause()
    return producing("t"), 9


async def producing_in_parts(stage):
    stage.nodes["b2"].machine.pause()
    return producing(*["t"] * 3000), 9


async def deleting_records(stage):
    await stage.operate(producing("t"), 9)
    stage.nodes["b2"].machine.pause()
    partitions = [delete_records.DeleteRecordsPartition(offset=1)]
    topics = [delete_records.DeleteRecordsTopic(name="t", partitions=partitions)]
    return delete_records.DeleteRecordsRequest(topics=topics, timeout_ms=WAIT_MS), 2


async def joining(stage):
    await create(stage, "__consumer_offsets", 2)
    protocols = [join_group.JoinGroupRequestProtocol(name="p")]
    request = join_group.JoinGroupRequest(
        group_id="g",
        session_timeout_ms=WAIT_MS,
        rebalance_timeout_ms=WAIT_MS,
        protocol_type="other",
        protocols=protocols,
    )
    return request, 3


async def syncing_without_a_leader(stage):
    request = await joining(stage)
    joined = await asyncio.gather(stage.operate(*request), stage.operate(*request))
    (member_id,) = (each.member_id for each in joined if each.member_id != each.leader)
    return SyncGroupRequest(group_id="g", generation_id=1, member_id=member_id), 3


async def committing_without_a_follower(stage):
    await create(stage, "__consumer_offsets", 2)
    stage.nodes["b2"].machine.pause()
    topics = [OffsetCommitRequestTopic(name="t", partitions=[OffsetCommitRequestPartition()])]
    return OffsetCommitRequest(group_id="g", topics=topics), 8


async def initializing_a_transaction_without_a_follower(stage):
    await create(stage, "__transaction_state", 2)
    request = InitProducerIdRequest(transactional_id="x", transaction_timeout_ms=1000)
    await stage.operate(request, 4)
    stage.nodes["b2"].machine.pause()
    return request, 4


async def fetching_from_a_queue(stage):
    await create(stage, "__consumer_offsets")
    heartbeat = ShareGroupHeartbeatRequest(
        group_id="g", member_id="m", subscribed_topic_names=["t"]
    )
    await stage.operate(heartbeat)
    await asyncio.sleep(5)
    topic_id = stage.image().topics["t"].topic_id
    topics = [share_fetch.FetchTopic(topic_id=topic_id, partitions=[share_fetch.FetchPartition()])]
    request = share_fetch.ShareFetchRequest(
        group_id="g",
        member_id="m",
        max_wait_ms=WAIT_MS,
        min_bytes=1,
        max_records=10,
        batch_size=10,
        topics=topics,
    )
    return request, 1


async def forwarding_without_a_controller(stage):
    for node in stage.nodes.values():
        if node.settings.is_controller:
            node.machine.pause()
    return creating("u"), 7


@pytest.mark.parametrize(
    "prepare",
    [
        fetching,
        fetching_in_a_session,
        producing_without_a_follower,
        producing_in_parts,
        deleting_records,
        joining,
        syncing_without_a_leader,
        committing_without_a_follower,
        initializing_a_transaction_without_a_follower,
        fetching_from_a_queue,
        forwarding_without_a_controller,
    ],
)
@simulated("1+3", SETTINGS)
async def test_an_abandoned_request_is_freed_without_the_collector(stage, prepare):
    await create(stage, "t", 2)
    request, version = await prepare(stage)
    gc.collect(0)
    client = await stage.connect()
    waiting = asyncio.ensure_future(client.ask(request, version))
    await asyncio.sleep(0.5)
    assert not waiting.done(), "the request must wait"
    waiting.cancel()
    client.channel.close()
    await asyncio.sleep(0.5)
    for node in stage.nodes.values():
        node.machine.resume()
    await asyncio.sleep(WAIT_MS / 1000 + 1)
    kinds = Counter(map(type, young_garbage()))
    assert not [kind for kind in kinds if kind.__module__.startswith("minikafka.server")]


@simulated("1+3", SETTINGS)
async def test_an_idle_cluster_leaves_no_cycles(stage):
    await create(stage, "t", 2)
    gc.collect(0)
    await asyncio.sleep(20)
    assert not Counter(map(type, young_garbage()))
