"""The group and transaction coordinators load their state from compacted logs.

At that time, one transaction is open and one group is migrating between the two protocols.
"""

from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Topic, records_of
from harness.third_party import contents
from harness.waiting import wait_until

from minikafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from minikafka.protocol.messages.describe_transactions import DescribeTransactionsRequest

TIMEOUT_S = 60
INTERNAL = ("__consumer_offsets", "__transaction_state")
SETTINGS = {
    "min.insync.replicas": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "1",
    "group.consumer.heartbeat.interval.ms": "100",
    "group.consumer.min.heartbeat.interval.ms": "100",
    "log.roll.ms": "1",
    "log.cleaner.backoff.ms": "50",
    "log.cleaner.min.cleanable.ratio": "0",
    "log.cleaner.delete.retention.ms": "0",
    "log.initial.task.delay.ms": "0",
}


def described(cluster: RunningCluster) -> tuple[Any, Any] | None:
    """Describe the group and the transaction. Return None during a load or a rebalance."""
    (group,) = cluster.ask(ConsumerGroupDescribeRequest(group_ids=["g"]), 1).groups
    request = DescribeTransactionsRequest(transactional_ids=["writer"])
    (transaction,) = cluster.ask(request, 0).transaction_states
    group.members.sort(key=lambda member: member.member_type)
    is_ready = group.group_state == "Stable" and not transaction.error_code
    return (group, transaction) if is_ready else None


def is_compacted(cluster: RunningCluster, name: str) -> bool:
    """Return whether the cleaner has removed the topic's first record."""
    with cluster[0].peer() as peer:
        return all(each.offset > 0 for each in records_of(Topic(peer, name).fetch(0).records))


def subscribe_and_balance(cluster: RunningCluster, *members: Consumer) -> None:
    members[-1].subscribe(["input"])

    def is_shared() -> bool:
        for member in members:
            member.poll(0)
        return all(len(member.assignment()) == 2 // len(members) for member in members)

    cluster.until("equal shares", is_shared)


@pytest.mark.slow
def test_open_transaction_and_migrating_group_survive_compaction(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, 1, SETTINGS)
    where = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
    group = where | {"group.id": "g", "enable.auto.commit": False}
    with cluster, closing(Consumer(group | {"heartbeat.interval.ms": 100})) as classic:
        cluster.create_topic("input", 2, replicas=1)
        cluster.create_topic("output", replicas=1)
        subscribe_and_balance(cluster, classic)
        with closing(Consumer(group | {"group.protocol": "consumer"})) as modern:
            subscribe_and_balance(cluster, classic, modern)
            writer = Producer(where | {"transactional.id": "writer"})
            writer.init_transactions(TIMEOUT_S)
            for offset, end in enumerate(
                (writer.commit_transaction, writer.abort_transaction, writer.flush)
            ):
                writer.begin_transaction()
                writer.produce("output", b"%d" % offset)
                offsets = [TopicPartition("input", 0, offset)]
                writer.send_offsets_to_transaction(
                    offsets, modern.consumer_group_metadata(), TIMEOUT_S
                )
                writer.flush(TIMEOUT_S)
                end(TIMEOUT_S)
            before = cluster.until("a stable group", lambda: described(cluster))
            assert [member.member_type for member in before[0].members] == [0, 1]
            cluster.until(
                "the cleaner", lambda: all(is_compacted(cluster, each) for each in INTERNAL)
            )

            cluster.kill()
            cluster.start()

            assert cluster.until("the coordinators", lambda: described(cluster)) == before
            writer.commit_transaction(TIMEOUT_S)
            assert contents.committed_offset(cluster.bootstrap, "g", "input") == 2
            # The coordinator writes the commit marker after it has responded.
            output = wait_until(
                lambda: contents.read(cluster.bootstrap, "output"), lambda found: len(found) >= 2
            )
            assert [each.value for each in output] == [b"0", b"2"]
        subscribe_and_balance(cluster, classic)
