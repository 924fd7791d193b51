"""The products of groups, offsets and transactions."""

import time
from contextlib import ExitStack
from random import Random
from typing import Any

from harness.waiting import wait_until

from long_runs.wide_requests.frames import TOPIC
from long_runs.wide_requests.products.stage import Stage
from minikafka.protocol.codec import encode
from minikafka.protocol.messages import add_partitions_to_txn as adding
from minikafka.protocol.messages import (
    offset_commit,
    offset_delete,
    offset_fetch,
    streams_group_heartbeat,
    txn_offset_commit,
)
from minikafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from minikafka.protocol.messages.consumer_protocol_subscription import ConsumerProtocolSubscription
from minikafka.protocol.messages.delete_groups import DeleteGroupsRequest
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest
from minikafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
)
from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.messages.end_txn import EndTxnRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.messages.list_transactions import ListTransactionsRequest
from minikafka.protocol.messages.share_group_describe import ShareGroupDescribeRequest
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

EXPIRY_INTERVAL_S = 3


def _commit(stage: Stage, group_ids: list[str], names: list[str], partition_count: int) -> None:
    offsets = [
        offset_commit.OffsetCommitRequestPartition(partition_index=index)
        for index in range(partition_count)
    ]
    topics = [offset_commit.OffsetCommitRequestTopic(name=n, partitions=offsets) for n in names]
    stage.call_all(
        (offset_commit.OffsetCommitRequest(group_id=g, topics=topics) for g in group_ids), 8
    )


def _all_offsets(group_ids: list[str]) -> offset_fetch.OffsetFetchRequest:
    groups = [offset_fetch.OffsetFetchRequestGroup(group_id=g, topics=None) for g in group_ids]
    return offset_fetch.OffsetFetchRequest(groups=groups, require_stable=True)


def groups_and_offsets(stage: Stage) -> None:
    names, group_ids = stage.create_topics(2, 1000), [f"group-{n}" for n in range(100)]
    _commit(stage, group_ids, names, 1000)
    stage.ask(_all_offsets(group_ids), 8)
    stage.ask(_all_offsets(group_ids[:1] * 2900), 8)
    with stage.measuring("the check for expired offsets"):
        time.sleep(EXPIRY_INTERVAL_S + 1)
    stage.ask(DeleteGroupsRequest(groups_names=group_ids[50:]), 2)
    stage.call(DeleteTopicsRequest(topic_names=names[:1], timeout_ms=300_000), 5)
    with stage.measuring("removing the offsets of a deleted topic"):
        time.sleep(EXPIRY_INTERVAL_S)


def _begin(stage: Stage, transactional_id: str) -> dict[str, Any]:
    """Initialize a transactional producer, and return the fields that identify it."""
    request = InitProducerIdRequest(
        transactional_id=transactional_id, transaction_timeout_ms=600_000
    )
    wait_until(lambda: not stage.peer.call(request, 4).error_code)
    response = stage.call(request, 4)
    return {
        "transactional_id": transactional_id,
        "producer_id": response.producer_id,
        "producer_epoch": response.producer_epoch,
    }


def topics_and_pending_offsets(stage: Stage) -> None:
    (name,) = stage.create_topics(1, 4000)
    _commit(stage, ["group"], [TOPIC], 1)
    offsets = [
        txn_offset_commit.TxnOffsetCommitRequestPartition(partition_index=index)
        for index in range(4000)
    ]
    topics = [txn_offset_commit.TxnOffsetCommitRequestTopic(name=name, partitions=offsets)]
    producer = _begin(stage, "transaction")
    stage.call(
        txn_offset_commit.TxnOffsetCommitRequest(group_id="group", topics=topics, **producer), 5
    )
    first = offset_delete.OffsetDeleteRequestPartition(partition_index=1)
    repeated = [offset_delete.OffsetDeleteRequestTopic(name=TOPIC, partitions=[first])] * 1400
    stage.ask(offset_delete.OffsetDeleteRequest(group_id="group", topics=repeated), 0)


def transactions_and_partitions(stage: Stage) -> None:
    (name,) = stage.create_topics(1, 2900)
    producer = _begin(stage, "transaction")

    def addition(*indexes: int) -> adding.AddPartitionsToTxnTransaction:
        topics = [adding.AddPartitionsToTxnTopic(name=name, partitions=list(indexes))]
        return adding.AddPartitionsToTxnTransaction(topics=topics, **producer)

    stage.call(adding.AddPartitionsToTxnRequest(transactions=[addition(*range(2400))]), 4)
    one_by_one = [addition(index) for index in range(2400, 2900)]
    stage.ask(adding.AddPartitionsToTxnRequest(transactions=one_by_one), 4)
    stage.ask(DescribeTransactionsRequest(transactional_ids=["transaction"] * 2900), 0)
    stage.call(EndTxnRequest(committed=True, **producer), 3)
    unfinished = ListTransactionsRequest(state_filters=["PrepareCommit"])
    stage.await_job("writing the markers", lambda: not stage.call(unfinished, 1).transaction_states)


def patterns_and_transactional_ids(stage: Stage) -> None:
    _begin(stage, "".join(Random(1).choices("ab", k=5000)))
    stage.ask(ListTransactionsRequest(transactional_id_pattern="[ab]*a[ab]{1000}"), 2)


def keys_and_characters(stage: Stage) -> None:
    keys = [f"{number:0250}" for number in range(2900)]
    stage.ask(FindCoordinatorRequest(coordinator_keys=keys), 4)


def _join(member_id: str, protocols: dict[str, bytes]) -> JoinGroupRequest:
    return JoinGroupRequest(
        group_id="group",
        session_timeout_ms=300_000,
        rebalance_timeout_ms=300_000,
        member_id=member_id,
        protocol_type="consumer",
        protocols=[JoinGroupRequestProtocol(name=n, metadata=m) for n, m in protocols.items()],
    )


def joins_and_protocols(stage: Stage) -> None:
    member_id = stage.call(_join("", {"range": b""}), 3).member_id
    with stage.measuring("JoinGroup requests that each name other protocols"):
        for turn in range(100):
            protocols = {"range": b""} | {f"{turn}-{number}": b"" for number in range(2900)}
            stage.call(_join(member_id, protocols), 3)


def classic_members_and_topics(stage: Stage) -> None:
    def protocols(number: int) -> dict[str, bytes]:
        names = [f"{name:x}" for name in range(number, number + 20_000)]
        return {"range": bytes(2) + encode(ConsumerProtocolSubscription(topics=names), 0)}

    leader_id = stage.call(_join("", protocols(0)), 3).member_id
    with ExitStack() as stack:
        for number in range(1, 100):
            stack.enter_context(stage.node.log_in("admin")).send(_join("", protocols(number)), 3)
        stage.ask(_join(leader_id, protocols(0)), 3)


def _subscriptions(stage: Stage) -> list[list[str]]:
    """Return the topics of 200 members. The last quarter of them has one more topic."""
    names = stage.create_topics(1000, 2)
    return [names[1:]] * 150 + [names] * 50


def consumer_members_and_topics(stage: Stage) -> None:
    subscriptions = _subscriptions(stage)
    with stage.measuring("ConsumerGroupHeartbeat requests that join", stores=True):
        for number, names in enumerate(subscriptions):
            request = ConsumerGroupHeartbeatRequest(
                group_id="group",
                member_id=f"member-{number}",
                rebalance_timeout_ms=300_000,
                subscribed_topic_names=names,
                topic_partitions=[],
            )
            stage.call(request, 1)
    stage.ask(ConsumerGroupDescribeRequest(group_ids=["group"] * 2900), 1)
    first = offset_delete.OffsetDeleteRequestPartition(partition_index=0)
    repeated = [offset_delete.OffsetDeleteRequestTopic(name=TOPIC, partitions=[first])] * 1400
    stage.ask(offset_delete.OffsetDeleteRequest(group_id="group", topics=repeated), 0)


def share_members_and_topics(stage: Stage) -> None:
    subscriptions = _subscriptions(stage)
    with stage.measuring("ShareGroupHeartbeat requests that join", stores=True):
        for number, names in enumerate(subscriptions):
            request = ShareGroupHeartbeatRequest(
                group_id="group", member_id=f"member-{number}", subscribed_topic_names=names
            )
            stage.call(request, 1)
    stage.ask(ShareGroupDescribeRequest(group_ids=["group"] * 2900), 1)
    everything = DescribeShareGroupOffsetsRequestGroup(group_id="group", topics=None)
    stage.ask(DescribeShareGroupOffsetsRequest(groups=[everything] * 2900), 1)


def share_groups_and_partitions(stage: Stage) -> None:
    (name,) = stage.create_topics(1, 500)
    topics = [DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=list(range(500)))]
    groups = [
        DescribeShareGroupOffsetsRequestGroup(group_id=str(n), topics=topics) for n in range(20)
    ]
    stage.ask(DescribeShareGroupOffsetsRequest(groups=groups), 1)


def patterns_and_topics(stage: Stage) -> None:
    stage.create_topics(1000)
    with stage.measuring("ConsumerGroupHeartbeat requests with patterns", stores=True):
        for number in range(100):
            request = ConsumerGroupHeartbeatRequest(
                group_id=f"group-{number}",
                member_id="member",
                rebalance_timeout_ms=300_000,
                subscribed_topic_regex=f"(.?){{500}}{number:03}",
                topic_partitions=[],
            )
            stage.call(request, 1)
        time.sleep(2)


def subtopologies_and_partitions(stage: Stage) -> None:
    names = stage.create_topics(1, 200)
    subtopologies = [
        streams_group_heartbeat.Subtopology(subtopology_id=str(number), source_topics=names)
        for number in range(2000)
    ]
    request = streams_group_heartbeat.StreamsGroupHeartbeatRequest(
        group_id="group",
        member_id="member",
        rebalance_timeout_ms=300_000,
        process_id="process",
        topology=streams_group_heartbeat.Topology(subtopologies=subtopologies),
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )
    stage.ask(request, 0)
