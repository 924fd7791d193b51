"""State that brokers cache between requests (fetch sessions, encoded topics, regexes) follows ACL
changes.
"""

import asyncio
import logging
from itertools import count

import pytest
from harness.protocol.any_message import error_codes
from simulation.security.rights.stage import acl, creating, producing, simulated

from minikafka.channel.errors import ChannelError
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import alter_client_quotas as quotas
from minikafka.protocol.messages import share_fetch as share
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from minikafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest
from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.protocol.messages.offset_fetch import OffsetFetchRequest
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.records.builder import build_batch
from minikafka.runtime.clock import WallClock
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.server.settings.presets import ALONE


async def fetch(client, *topics, session=0, epoch=0, **fields):
    """Return the response, and a map from each topic to (error code, whether it has records)."""
    partitions = [FetchPartition(partition_max_bytes=1000)]
    wanted = [FetchTopic(topic=name, partitions=partitions) for name in topics]
    request = FetchRequest(session_id=session, session_epoch=epoch, topics=wanted, **fields)
    answer = await client.ask(request, 12)
    found = {each.topic: each.partitions[0] for each in answer.responses}
    return answer, {name: (data.error_code, bool(data.records)) for name, data in found.items()}


async def produced(client, *topics):
    answer = await client.ask(producing(*topics), 12)
    return {each.name: each.partition_responses[0].error_code for each in answer.responses}


@simulated()
async def test_acl_change_applies_to_next_request_of_fetch_session(stage):
    await stage.operate(creating("quiet", "other"))
    await stage.grant(own := acl("alice", Permission.READ_TOPIC, "quiet"))
    alice = await stage.connect("alice")
    answer, found = await fetch(alice, "quiet", "other")
    assert found == {
        "quiet": (ErrorCode.NONE, False),
        "other": (ErrorCode.TOPIC_AUTHORIZATION_FAILED, False),
    }
    session = answer.session_id
    assert (await fetch(alice, session=session, epoch=1))[1] == {
        "other": (ErrorCode.TOPIC_AUTHORIZATION_FAILED, False)
    }
    await stage.revoke(own)
    await stage.grant(acl("alice", Permission.READ_TOPIC, "other"))
    found = (await fetch(alice, session=session, epoch=2))[1]
    assert found == {
        "quiet": (ErrorCode.TOPIC_AUTHORIZATION_FAILED, False),
        "other": (ErrorCode.NONE, False),
    }
    await stage.operate(producing("quiet", "other"), 12)
    found = (await fetch(alice, session=session, epoch=3))[1]
    assert found == {
        "quiet": (ErrorCode.TOPIC_AUTHORIZATION_FAILED, False),
        "other": (ErrorCode.NONE, True),
    }


@simulated()
async def test_revocation_applies_to_a_consumer_that_opens_no_fetch_session(stage):
    await stage.operate(creating("wages"))
    await stage.grant(own := acl("alice", Permission.READ_TOPIC, "wages"))
    alice, topics = await stage.connect("alice"), ("wages", *(f"new-{n}" for n in range(20)))
    assert (await fetch(alice, *topics, epoch=-1))[1]["wages"] == (ErrorCode.NONE, False)
    await stage.revoke(own)
    await stage.operate(producing("wages"), 12)
    found = (await fetch(alice, *topics, epoch=-1))[1]
    assert found["wages"] == (ErrorCode.TOPIC_AUTHORIZATION_FAILED, False)


@simulated(settings=ALONE)
async def test_revocation_applies_to_an_open_share_session(stage):
    await stage.operate(creating("wages"))
    await stage.operate(FindCoordinatorRequest(coordinator_keys=["g"]))
    own = acl("alice", Permission.READ_TOPIC, "wages")
    await stage.grant(own, acl("alice", Permission.READ_GROUP, "g"))
    alice, member = await stage.connect("alice"), {"group_id": "g", "member_id": "m"}
    await alice.ask(ShareGroupHeartbeatRequest(**member, subscribed_topic_names=["wages"]))
    await asyncio.sleep(5)  # The share partition's state is initialized meanwhile.
    topic_id, epochs = stage.image().topics["wages"].topic_id, count()

    async def acquire(*topics):
        request = share.ShareFetchRequest(
            **member,
            share_session_epoch=next(epochs),
            max_wait_ms=500,
            max_records=9,
            topics=list(topics),
        )
        answer = await alice.ask(request)
        return [
            (each.error_code, bool(each.records)) for t in answer.responses for each in t.partitions
        ]

    await acquire(share.FetchTopic(topic_id=topic_id, partitions=[share.FetchPartition()]))
    await stage.operate(producing("wages"), 12)
    assert await acquire() == [(ErrorCode.NONE, True)]
    await stage.revoke(own)
    await stage.operate(producing("wages"), 12)
    assert await acquire() == [(ErrorCode.TOPIC_AUTHORIZATION_FAILED, False)]


@simulated()
async def test_denied_topic_does_not_complete_a_waiting_fetch(stage):
    await stage.operate(creating("own", "other"))
    await stage.grant(acl("alice", Permission.READ_TOPIC, "own"))
    alice = await stage.connect("alice")
    waiting = asyncio.ensure_future(fetch(alice, "own", "other", min_bytes=1, max_wait_ms=9000))
    await asyncio.sleep(1)
    await stage.operate(producing("own", "other"), 12)
    assert (await waiting)[1] == {
        "own": (ErrorCode.NONE, True),
        "other": (ErrorCode.TOPIC_AUTHORIZATION_FAILED, False),
    }


@simulated()
async def test_only_its_owner_can_use_a_fetch_session(stage):
    await stage.operate(creating("wages"))
    await stage.grant(acl("alice", Permission.READ_TOPIC, "wages"))
    alice, bob = await stage.connect("alice"), await stage.connect("bob")
    session = (await fetch(alice, "wages"))[0].session_id
    await stage.operate(producing("wages"), 12)
    answer, found = await fetch(bob, session=session, epoch=1)
    assert (answer.error_code, found) == (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, {})
    await fetch(bob, session=session, epoch=-1)  # This would close the owner's session.
    answer, found = await fetch(alice, session=session, epoch=1, replica_id=2)
    assert (answer.error_code, found) == (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, {})
    assert (await fetch(alice, session=session, epoch=1))[1] == {"wages": (ErrorCode.NONE, True)}


@simulated()
async def test_fetch_session_cannot_be_used_from_another_host(stage):
    await stage.operate(creating("wages"))
    await stage.operate(producing("wages"), 12)
    await stage.grant(acl("alice", Permission.READ_TOPIC, "wages"))
    session = (await fetch(await stage.connect("alice"), "wages"))[0].session_id

    async def resume():
        return await fetch(await stage.connect("alice"), session=session, epoch=1)

    answer, found = await asyncio.get_running_loop().machine("elsewhere").start(resume)
    assert (answer.error_code, found) == (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, {})


@simulated()
async def test_consumer_cannot_resume_a_replicas_fetch_session(stage):
    await stage.operate(creating("wages"))
    await stage.grant(acl("bob", Permission.CLUSTER_ACTION))
    bob = await stage.connect("bob")
    session = (await fetch(bob, "wages", replica_id=2))[0].session_id
    assert session
    await stage.operate(producing("wages"), 12)
    answer, found = await fetch(bob, session=session, epoch=1)
    assert (answer.error_code, found) == (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, {})


@pytest.mark.parametrize("version", [8, 13])
@simulated()
async def test_metadata_response_is_filtered_per_principal(stage, version):
    await stage.operate(creating("orders", "wages"))
    await stage.grant(
        acl("alice", Permission.READ_TOPIC, "*"), acl("bob", Permission.WRITE_TOPIC, "orders")
    )
    request = MetadataRequest(topics=None, include_topic_authorized_operations=True)
    for user, expected in 2 * [
        (None, {"orders": 3576, "wages": 3576}),
        ("alice", {"orders": 264, "wages": 264}),
        ("bob", {"orders": 272}),
    ]:
        answer = await (await stage.connect(user)).ask(request, version)
        assert {t.name: t.topic_authorized_operations for t in answer.topics} == expected


@simulated()
async def test_responses_do_not_reveal_unauthorized_topics(stage):
    await stage.operate(creating("wages"))
    topic_id, bob = stage.image().topics["wages"].topic_id, await stage.connect("bob")
    names = [MetadataRequestTopic(name=name) for name in ("wages", "never")]
    there, absent = (await bob.ask(MetadataRequest(topics=names))).topics
    absent.name = "wages"
    assert (there, there.error_code) == (absent, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    assert await produced(bob, "wages", "never") == {
        "wages": ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        "never": ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    }
    by_id = MetadataRequest(topics=[MetadataRequestTopic(name=None, topic_id=topic_id)])
    deletion = DeleteTopicsRequest(topics=[DeleteTopicState(topic_id=topic_id)], timeout_ms=1000)
    for (result,) in ((await bob.ask(by_id)).topics, (await bob.ask(deletion)).responses):
        assert (result.error_code, result.name) == (ErrorCode.TOPIC_AUTHORIZATION_FAILED, None)
    assert (await bob.ask(DescribeLogDirsRequest(topics=None), 1)).results == []
    assert list(stage.image().topics) == ["wages"]


@simulated()
async def test_offset_commit_and_fetch_are_authorized_per_topic(stage):
    await stage.operate(creating("orders", "wages"))
    await stage.operate(FindCoordinatorRequest(coordinator_keys=["g"]))
    await stage.grant(
        acl("bob", Permission.READ_GROUP, "g"), acl("bob", Permission.READ_TOPIC, "orders")
    )
    bob = await stage.connect("bob")

    async def commit(client, offset):
        partitions = [OffsetCommitRequestPartition(committed_offset=offset)]
        topics = [
            OffsetCommitRequestTopic(name=n, partitions=partitions) for n in ("orders", "wages")
        ]
        return error_codes(await client.ask(OffsetCommitRequest(group_id="g", topics=topics), 9))

    async def committed(client):
        answer = await client.ask(OffsetFetchRequest(group_id="g", topics=None), 7)
        return {topic.name: topic.partitions[0].committed_offset for topic in answer.topics}

    operator = await stage.connect()
    assert (await commit(operator, 1), await commit(bob, 2)) == (
        set(),
        {ErrorCode.TOPIC_AUTHORIZATION_FAILED},
    )
    assert await committed(operator) == {"orders": 2, "wages": 1}
    assert await committed(bob) == {"orders": 2}


@simulated()
async def test_a_denied_partition_does_not_join_a_transaction(stage):
    await stage.operate(creating("orders", "wages"))
    await stage.operate(FindCoordinatorRequest(key_type=1, coordinator_keys=["job"]))
    await stage.grant(
        acl("bob", Permission.WRITE_TRANSACTIONAL_ID, "job"),
        acl("bob", Permission.WRITE_TOPIC, "orders"),
    )
    bob = await stage.connect("bob")
    producer = await bob.ask(
        InitProducerIdRequest(transactional_id="job", transaction_timeout_ms=60_000)
    )
    request = producing("orders", "wages", transactional_id="job")
    request.topic_data[0].partition_data[0].records = build_batch(
        [(-1, None, b"x", ())],
        producer_id=producer.producer_id,
        producer_epoch=0,
        base_sequence=0,
        transactional=True,
    )
    answer = await bob.ask(request, 12)
    assert [each.partition_responses[0].error_code for each in answer.responses] == [
        ErrorCode.NONE,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ]
    described = await stage.operate(DescribeTransactionsRequest(transactional_ids=["job"]))
    assert [each.topic for each in described.transaction_states[0].topics] == ["orders"]


@simulated()
async def test_denial_is_logged_once_and_closes_connection_with_acks_0(stage, caplog):
    caplog.set_level(logging.INFO, "minikafka.authorizer")
    bob = await stage.connect("bob")
    for _ in range(3):
        await produced(bob, "wages\nforged")
    (line,) = [each.message for each in caplog.records if each.name == "minikafka.authorizer"]
    assert line.startswith("'User:bob' from ")
    assert line.endswith(r" is denied WRITE on TOPIC 'wages\nforged'")
    with pytest.raises(ChannelError, match="closed"):
        await bob.ask(producing("wages", acks=0), 12)


@simulated()
async def test_regex_subscription_matches_only_describable_topics(stage):
    await stage.operate(creating("shop.mine", "shop.later", "shop.secret"))
    await stage.operate(FindCoordinatorRequest(coordinator_keys=["g"]))
    mine = acl("bob", Permission.READ_TOPIC, "shop.mine")
    await stage.grant(acl("bob", Permission.READ_GROUP, "g"), mine)
    bob, by_id = await stage.connect("bob"), stage.image().topics_by_id
    request = ConsumerGroupHeartbeatRequest(
        group_id="g",
        member_id="m",
        rebalance_timeout_ms=60_000,
        subscribed_topic_regex="shop.*",
        topic_partitions=[],
    )

    async def assigned_after_a_while():
        for _ in range(15):
            answer = await bob.ask(request)
            request.member_epoch = answer.member_epoch
            request.topic_partitions = answer.assignment.topic_partitions
            await asyncio.sleep(1)
        return {by_id[each.topic_id].name for each in request.topic_partitions}

    assert await assigned_after_a_while() == {"shop.mine"}
    await stage.grant(acl("bob", Permission.READ_TOPIC, "shop.later"))
    await stage.revoke(mine)
    assert await assigned_after_a_while() == {"shop.later"}


@simulated(settings={"allow.everyone.if.no.acl.found": "true"})
async def test_allow_everyone_if_no_acl_found(stage):
    await stage.operate(creating("orders", "wages"))
    await stage.grant(acl("alice", Permission.READ_TOPIC, "wages"))
    assert await produced(await stage.connect("bob"), "orders", "wages") == {
        "orders": ErrorCode.NONE,
        "wages": ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    }


@simulated()
async def test_replica_fetch_is_exempt_from_quotas_only_with_cluster_action(stage, monkeypatch):
    monkeypatch.setattr(WallClock, "now_ns", count(step=10**6).__next__)  # makes requests take time
    await stage.operate(creating("orders"))
    await stage.grant(
        acl("alice", Permission.WRITE_TOPIC, "orders"), acl("bob", Permission.CLUSTER_ACTION)
    )
    entry = quotas.AlterClientQuotasRequestEntryData(
        entity=[quotas.EntityData(entity_type="user", entity_name=None)],
        ops=[quotas.OpData(key="request_percentage", value=0.001)],
    )
    await stage.operate(quotas.AlterClientQuotasRequest(entries=[entry]))
    for user, is_throttled in (("alice", True), ("bob", False)):
        client = await stage.connect(user)
        answers = [(await fetch(client, "orders", replica_id=7))[0] for _ in range(3)]
        assert (answers[-1].throttle_time_ms > 0) == is_throttled
