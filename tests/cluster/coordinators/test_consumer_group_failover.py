"""The members of a KIP-848 consumer group keep their partitions when the coordinator fails."""

from contextlib import ExitStack
from pathlib import Path

import confluent_kafka
import pytest
from harness.brokers.cluster import RunningCluster
from harness.third_party import group_queries
from harness.third_party.client_process import wait_for_clients
from harness.third_party.members import (
    CONSUMER_PROTOCOL,
    Member,
    Read,
    start_python_member,
    wait_for_balanced_assignment,
)
from harness.waiting import TIMEOUT_S

PARTITIONS = 12
SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "group.consumer.min.heartbeat.interval.ms": "200",
    "group.consumer.heartbeat.interval.ms": "200",
}


def produce(bootstrap: str, count: int) -> None:
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "enable.idempotence": True}
    )
    for number in range(count):
        producer.produce("t", b"%d" % number, partition=number % PARTITIONS)
    assert producer.flush(TIMEOUT_S) == 0


def read_and_commit(cluster: RunningCluster, members: list[Member], total: int) -> None:
    """Wait until the members have read `total` records, each once, and have committed them."""

    def read() -> list[Read]:
        return [record for member in members for record in member.read]

    def commit() -> bool:
        accepted = [member.commit() for member in members]
        return all(accepted)

    wait_for_clients(members, lambda: len(read()) >= total)
    wait_for_clients(members, commit)
    assert len(read()) == len({(each.partition, each.offset) for each in read()}) == total
    with cluster.coordinator("g").peer(TIMEOUT_S) as peer:
        assert sum(group_queries.committed(peer, "g", "t", PARTITIONS).values()) == total


@pytest.mark.slow
def test_members_keep_their_partitions_when_the_coordinator_is_killed(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, settings=SETTINGS) as cluster, ExitStack() as stack:
        cluster.create_topic("t", PARTITIONS)
        members = [
            stack.enter_context(start_python_member(CONSUMER_PROTOCOL, cluster.bootstrap, "g", "t"))
            for _ in range(3)
        ]
        wait_for_balanced_assignment(members, PARTITIONS)
        before = [member.owned for member in members]
        produce(cluster.bootstrap, 120)
        read_and_commit(cluster, members, 120)

        cluster.coordinator("g").kill()
        produce(cluster.bootstrap, 120)
        cluster.wait_in_sync("__consumer_offsets", count=2)
        read_and_commit(cluster, members, 240)
        assert [member.owned for member in members] == before

        members.pop().leave()
        wait_for_balanced_assignment(members, PARTITIONS)
