"""What a replica's Fetch reads and acknowledges, and what it is refused."""

import asyncio
import uuid
from collections.abc import Callable
from typing import Any

import pytest
from unit.api.serving import NOW_MS, Broker, Wire

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
    ReplicaState,
)
from minikafka.protocol.records.metadata.partition_change_record import PartitionChangeRecord

ORDERS = uuid.uuid5(uuid.NAMESPACE_DNS, "orders")
REPLICA = 2
VERSION = 18


class Replica:
    """Broker 2 with a session; it has fetched nothing yet."""

    def __init__(self, broker: Broker, version: int = VERSION) -> None:
        self.broker = broker
        self.version = version
        self.broker_epoch = broker.cluster.image.brokers[REPLICA].epoch
        self.epoch = self.session_id = 0
        self.session_id = self.ask(0, max_wait_ms=0).session_id
        assert self.session_id
        self.ask(0, max_wait_ms=0)

    def send(self, offset: int, index: int = 1, **fields: Any) -> Wire:
        """Ask for one partition from `offset` on; the answer may still be under way."""
        wanted = {
            "partition": index,
            "current_leader_epoch": 0,
            "fetch_offset": offset,
            "last_fetched_epoch": 0 if offset else -1,
            "log_start_offset": 0,
            "partition_max_bytes": 1 << 20,
        }
        wanted |= {key: fields.pop(key) for key in list(fields) if key in wanted}
        state = ReplicaState(replica_id=REPLICA, replica_epoch=self.broker_epoch)
        usual = {
            "max_wait_ms": 60_000,
            "min_bytes": 1,
            "max_bytes": 10 << 20,
            "session_id": self.session_id,
            "session_epoch": self.epoch,
            "topics": [FetchTopic(topic_id=ORDERS, partitions=[FetchPartition(**wanted)])],
            "replica_state": state,
        }
        self.epoch += 1
        return self.broker.send(FetchRequest(**(usual | fields)), self.version)

    def ask(self, offset: int, **fields: Any) -> Any:
        return self.send(offset, **fields).response

    def wake(self) -> None:
        """The purgatory tries again who waits."""

        def wake(cluster: Any) -> None:
            waiting = cluster.services.fetch_sessions.get(self.session_id).waiting
            if waiting is not None:
                waiting.try_complete()

        wake(self.broker.cluster)

    def expire(self) -> None:
        self.broker.cluster.services.purgatory.expire_all()


def append(broker: Broker, index: int = 1) -> None:
    def write(cluster: Any) -> None:
        cluster.append("orders", NOW_MS, NOW_MS, index=index)
        cluster.services.purgatory.appended(cluster.replicas.partition("orders", index))

    write(broker.cluster)


def partitions_of(response: Any) -> dict[int, Any]:
    return {data.partition_index: data for topic in response.responses for data in topic.partitions}


@pytest.fixture
async def replica(broker: Broker) -> Replica:
    """The topic has one batch of two records in partition 1."""
    broker.cluster.replay(PartitionChangeRecord(topic_id=ORDERS, partition_id=1, isr=[1, REPLICA]))
    append(broker)
    return Replica(broker)


@pytest.mark.parametrize("version", [15, 16, 17, 18])
async def test_what_is_there_comes_at_once(broker: Broker, replica: Replica, version: int) -> None:
    fetcher = Replica(broker, version)
    for offset in (2, 4):
        append(broker)
        data = partitions_of(fetcher.ask(offset))[1]
        assert (data.error_code, data.high_watermark) == (0, offset)
        assert len(data.records) > 60


@pytest.mark.parametrize("size", [100, 1])
async def test_limits(broker: Broker, replica: Replica, size: int) -> None:
    append(broker)
    append(broker)
    assert partitions_of(replica.ask(2, partition_max_bytes=size))[1].records
    assert partitions_of(replica.ask(2, max_bytes=size))[1].records


async def test_who_has_all_waits_for_more(broker: Broker, replica: Replica) -> None:
    wire = replica.send(2)
    assert wire.data is None
    replica.wake()
    assert wire.data is None
    append(broker)
    replica.wake()
    data = partitions_of(wire.response)[1]
    assert data.high_watermark == 2
    assert data.records


async def test_who_waited_in_vain_is_told_the_high_watermark(replica: Replica) -> None:
    wire = replica.send(2)
    replica.expire()
    data = partitions_of(wire.response)[1]
    assert (data.high_watermark, len(data.records)) == (2, 0)


async def test_another_partition_comes_along(broker: Broker, replica: Replica) -> None:
    replica.send(0, index=2)
    replica.expire()
    wire = replica.send(2)
    append(broker, 2)
    replica.wake()
    found = partitions_of(wire.response)
    assert [index for index, data in found.items() if data.records] == [2]


async def test_another_partition_fills_the_response(broker: Broker, replica: Replica) -> None:
    """Its records must not go out under the name of the partition that the request names."""
    for index, offset in ((1, 2), (2, 0)):
        replica.send(offset, index=index)
        replica.expire()

    def forget_what_was_sent(cluster: Any) -> None:
        session = cluster.services.fetch_sessions.get(replica.session_id)
        fetch = session.entries[ORDERS.int, 2]
        fetch.sent_high_watermark = -1  # as when the high watermark has moved
        session.changed(fetch)

    forget_what_was_sent(broker.cluster)
    wire = replica.send(2, max_bytes=1)
    append(broker, 2)
    replica.wake()
    assert list(partitions_of(wire.response)) == [2]


def change(**fields: Any) -> Callable[[Any], None]:
    record = PartitionChangeRecord(topic_id=ORDERS, partition_id=1, **fields)
    return lambda cluster: cluster.replay(record)


def come_back(cluster: Any) -> None:
    """Broker 2 registers anew: its former life may acknowledge nothing more."""
    cluster.add_broker(REPLICA, "PLAINTEXT://other.example:9094")


MEANWHILE: dict[str, tuple[Callable[[Any], None], int]] = {
    "another leader": (change(leader=REPLICA), ErrorCode.FENCED_LEADER_EPOCH),
    "removed": (change(replicas=[1], isr=[1]), ErrorCode.UNKNOWN_LEADER_EPOCH),
    "registered anew": (come_back, ErrorCode.NOT_LEADER_OR_FOLLOWER),
}


@pytest.mark.parametrize("case", MEANWHILE)
async def test_who_waits_is_admitted_anew(broker: Broker, replica: Replica, case: str) -> None:
    event, code = MEANWHILE[case]
    wire = replica.send(2)
    event(broker.cluster)
    append(broker)
    replica.wake()
    assert partitions_of(wire.response)[1].error_code == int(code)


CASES: dict[str, tuple[dict[str, Any], int]] = {
    "no such isolation": ({"isolation_level": 7}, ErrorCode.UNKNOWN_SERVER_ERROR),
    "committed": ({"isolation_level": 1}, 0),
    "beyond the end": ({"fetch_offset": 3}, 0),
    "beyond the end without an epoch": ({"fetch_offset": 3, "last_fetched_epoch": -1}, 1),
    "an unknown last epoch": ({"last_fetched_epoch": 4}, 1),
    "a new epoch": ({"current_leader_epoch": 1}, ErrorCode.UNKNOWN_LEADER_EPOCH),
    "no epoch": ({"current_leader_epoch": -1}, 0),
    "another session epoch": ({"session_epoch": 5}, ErrorCode.INVALID_FETCH_SESSION_EPOCH),
    "another session": ({"session_id": 1}, ErrorCode.FETCH_SESSION_ID_NOT_FOUND),
    "no wait": ({"max_wait_ms": 0}, 0),
    "a new partition": ({"index": 2}, 0),
    "no such partition": ({"index": 9}, 3),
    "a rack": ({"rack_id": "x"}, 0),
    "a former life": (
        {"replica_state": ReplicaState(replica_id=REPLICA, replica_epoch=0)},
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ),
    "a stranger": (
        {"replica_state": ReplicaState(replica_id=3, replica_epoch=5)},
        ErrorCode.UNKNOWN_LEADER_EPOCH,
    ),
    "forgotten": ({"forgotten_topics_data": [ForgottenTopic(topic_id=ORDERS, partitions=[1])]}, 0),
}


@pytest.mark.parametrize("case", CASES)
async def test_what_is_read_and_refused(replica: Replica, case: str) -> None:
    fields, code = CASES[case]
    wire = replica.send(**({"offset": 2} | fields))
    replica.expire()
    response = wire.response
    codes = {response.error_code, *(data.error_code for data in partitions_of(response).values())}
    assert max(codes, key=abs) == int(code)


async def test_a_throttled_replica_gets_nothing_for_now(broker: Broker, replica: Replica) -> None:
    def throttle(cluster: Any) -> None:
        cluster.replay(PartitionChangeRecord(topic_id=ORDERS, partition_id=1, isr=[1]))
        cluster.configure("orders", "leader.replication.throttled.replicas", "*")
        cluster.replicas.follower_fetches._quota.limit = 1

    throttle(broker.cluster)
    append(broker)
    assert partitions_of(replica.ask(2))[1].records  # the first batch is what exceeds the quota
    append(broker)
    wire = replica.send(4)
    assert wire.data is None
    replica.expire()
    assert not partitions_of(wire.response)[1].records


async def test_a_partition_forgotten_and_named_again_wakes(
    broker: Broker, replica: Replica
) -> None:
    replica.send(0, index=2)
    replica.expire()
    for offset in (2, 4):
        forgotten = [ForgottenTopic(topic_id=ORDERS, partitions=[1])]
        replica.send(0, index=2, forgotten_topics_data=forgotten)
        replica.expire()
        wire = replica.send(offset)
        assert wire.data is None
        append(broker)
        await asyncio.sleep(0)
        assert partitions_of(wire.response)[1].records
