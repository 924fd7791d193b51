"""What a consumer's Fetch reads, what it is refused, and what it waits for."""

import uuid
from errno import EIO
from typing import Any

import pytest
from unit.api.serving import NOW_MS, Broker

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ReplicaState
from minikafka.protocol.records.metadata.remove_topic_record import RemoveTopicRecord
from minikafka.runtime.local_file import LocalFile

VERSIONS = range(4, 19)


def request(version: int, topic: str = "orders", index: int = 1, **fields: Any) -> FetchRequest:
    """Offset 3 of a partition, 400 bytes, without waiting, but for `fields`."""
    named: dict[str, Any] = {"topic": topic}
    if version >= 13:
        named = {"topic_id": uuid.uuid5(uuid.NAMESPACE_DNS, topic)}
    wanted = {"partition": index, "fetch_offset": 3, "partition_max_bytes": 400}
    wanted |= {key: fields.pop(key) for key in list(fields) if key in FetchPartition.__slots__}
    topics = [FetchTopic(**named, partitions=[FetchPartition(**wanted)])]
    return FetchRequest(
        **({"max_wait_ms": 0, "min_bytes": 1, "max_bytes": 1000, "topics": topics} | fields)
    )


def answer_of(response: Any) -> Any:
    ((answer,),) = [topic.partitions for topic in response.responses]
    return answer


@pytest.fixture
async def filled(broker: Broker) -> Broker:
    """Six batches of three records in partition 1."""
    for _ in range(6):
        broker.cluster.append("orders", NOW_MS, NOW_MS, NOW_MS, index=1)
    return broker


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("rack", ["", "here"])
async def test_records(filled: Broker, version: int, rack: str) -> None:
    for offset in (3, 5, 17):
        asked = request(version, fetch_offset=offset, rack_id=rack if version >= 11 else "")
        answer = answer_of(filled.ask(asked, version))
        assert (answer.error_code, answer.high_watermark) == (0, 18)
        assert len(answer.records) > 60


@pytest.mark.parametrize("version", [7, 11, 12])
@pytest.mark.parametrize("length", [126, 127, 249])
async def test_long_topic_names(broker: Broker, version: int, length: int) -> None:
    """From 127 characters on, the length of a compact string takes two bytes."""
    topic = "t" * length
    broker.cluster.add_topic(topic, 2)
    for _ in range(3):
        broker.cluster.append(topic, NOW_MS, index=1)
    for offset in (1, 2):
        asked = request(version, topic, fetch_offset=offset, current_leader_epoch=0)
        assert int.from_bytes(answer_of(broker.ask(asked, version)).records[:8]) == offset


@pytest.mark.parametrize("version", [7, 12, 18])
@pytest.mark.parametrize("isolation_level", [0, 1])
async def test_a_consumer_in_a_session(filled: Broker, version: int, isolation_level: int) -> None:
    session_id = filled.ask(request(version, session_epoch=0), version).session_id
    fields = {"session_id": session_id, "isolation_level": isolation_level}
    for epoch, offset in enumerate((6, 9, 12), 1):
        asked = request(version, session_epoch=epoch, fetch_offset=offset, **fields)
        assert int.from_bytes(answer_of(filled.ask(asked, version)).records[:8]) == offset


CASES: dict[str, tuple[dict[str, Any], int]] = {
    "at the end": ({"fetch_offset": 18}, 0),
    "beyond the end": ({"fetch_offset": 99}, 1),
    "before the start": ({"fetch_offset": -1}, 1),
    "too few": ({"min_bytes": 5000}, 0),
    "nothing wanted": ({"min_bytes": 0, "max_bytes": 0, "partition_max_bytes": 0}, 0),
    "less than a batch": ({"partition_max_bytes": 1}, 0),
    "an old epoch": ({"current_leader_epoch": 0}, ErrorCode.FENCED_LEADER_EPOCH),
    "the epoch": ({"current_leader_epoch": 1}, 0),
    "a new epoch": ({"current_leader_epoch": 2}, ErrorCode.UNKNOWN_LEADER_EPOCH),
    "an epoch that is none": ({"current_leader_epoch": -7}, 0),
    "a known last epoch": ({"last_fetched_epoch": 1}, 0),
    "an unknown last epoch": ({"last_fetched_epoch": 5}, 1),
    "committed": ({"isolation_level": 1}, 0),
    "committed, at the end": ({"isolation_level": 1, "fetch_offset": 19}, 0),
    "no such isolation": ({"isolation_level": 7}, -1),
    "a rack": ({"rack_id": "r2"}, 0),
    "a replica without a session": ({"replica_state": ReplicaState(replica_id=2)}, 0),
    "no such partition": ({"index": 9}, 3),
    "an empty one": ({"index": 2, "fetch_offset": 0}, 0),
    "a new session": ({"session_epoch": 0}, 0),
    "a follower here": ({"topic": "theirs", "index": 0, "fetch_offset": 0}, 0),
    "not here": ({"topic": "foreign", "index": 0}, 6),
}


@pytest.mark.parametrize("version", [4, 7, 9, 11, 12, 16, 18])
@pytest.mark.parametrize("case", CASES)
async def test_what_is_read_and_refused(filled: Broker, version: int, case: str) -> None:
    fields, code = CASES[case]
    if "last_fetched_epoch" in fields and version < 12:
        fields = {}
        code = 0
    if "current_leader_epoch" in fields and version < 9:
        fields = {}
        code = 0
    if "replica_state" in fields and version < 15:
        fields = {"replica_id": 2}
    filled.cluster.add_topic("theirs", 1, replicas=(2, 1))
    filled.cluster.add_topic("foreign", 1, replicas=(2,))
    lead_in_epoch(filled.cluster, 1)
    response = filled.ask(request(version, **fields), version)
    if code == -1:
        assert response.error_code == (-1 if version >= 7 else 0)
    elif case == "a follower here" and version < 11:
        assert answer_of(response).error_code == 6
    else:
        assert answer_of(response).error_code == int(code)
    if fields.get("isolation_level") == 1:
        assert answer_of(response).aborted_transactions == []


async def test_nobody_waits_for_more_than_a_response_may_hold(filled: Broker) -> None:
    limits = {"min_bytes": 100_000, "max_wait_ms": 60_000}
    assert answer_of(filled.ask(request(12, max_bytes=200, **limits), 12)).records
    last_batch = answer_of(filled.ask(request(12, fetch_offset=15), 12)).records
    filled.cluster.append("orders", NOW_MS, index=2)
    asked = request(12, fetch_offset=15, max_bytes=len(last_batch) + 10, **limits)
    asked.topics[0].partitions.append(FetchPartition(partition=2, partition_max_bytes=400))
    answers = filled.ask(asked, 12).responses[0].partitions
    assert [answer.records for answer in answers] == [last_batch, b""]


def lead_in_epoch(cluster: Any, epoch: int) -> None:
    cluster.replicas.partition("orders", 1).leader_epoch = epoch
    cluster.append("orders", NOW_MS, index=1)


@pytest.mark.parametrize("version", [7, 11, 16])
async def test_a_nearer_replica_is_named(make_cluster: Any, version: int) -> None:
    """With a selector and a rack the leader may send a consumer to another replica (KIP-392)."""
    selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    broker = Broker(make_cluster(replica_selector_class=selector))
    broker.cluster.add_broker(1, "PLAINTEXT://127.0.0.1:9092", rack="r1")
    broker.cluster.add_broker(2, "PLAINTEXT://127.0.0.1:9094", rack="r2")
    broker.cluster.add_topic("orders", 2, replicas=(1, 2))
    broker.cluster.append("orders", NOW_MS, index=1)
    broker.cluster.replicas.partition("orders", 1).follower_fetched(2, 1, log_start_offset=0)
    for rack, preferred in (("", -1), ("r1", -1), ("r2", 2 if version >= 11 else -1)):
        asked = request(version, fetch_offset=0, rack_id=rack if version >= 11 else "")
        answer = answer_of(broker.ask(asked, version))
        assert answer.preferred_read_replica == preferred
        assert bool(answer.records) is (preferred == -1)


@pytest.mark.parametrize("version", [7, 11, 12, 18])
async def test_large_batches(broker: Broker, version: int) -> None:
    """The batch that the limit would cut is left out."""
    times = [NOW_MS] * 20
    for _ in range(12):
        broker.cluster.append("orders", *times, index=1, value=bytes(500))
    one = broker.cluster.replicas.partition("orders", 1).log.segments.size_bytes // 12
    sizes = []
    for offset in (25, 40, 239, 0, 100):
        limits = {"partition_max_bytes": 30_000, "max_bytes": 50_000}
        wire = broker.send(request(version, fetch_offset=offset, **limits), version)
        sizes.append(len(wire.data or b"") // one)
    assert sizes == [2, 2, 1, 2, 2]


async def test_a_partition_that_has_left_is_looked_up_again(filled: Broker) -> None:
    assert answer_of(filled.ask(request(16), 16)).error_code == 0
    filled.cluster.replicas.partitions.pop(("orders", 1)).retire()
    assert answer_of(filled.ask(request(16), 16)).error_code == 6


@pytest.mark.parametrize("version", [7, 12, 18])
async def test_a_session_that_is_closed(filled: Broker, version: int) -> None:
    session_id = filled.ask(request(version, session_epoch=0), version).session_id
    assert session_id
    closing = request(version, session_id=session_id, session_epoch=-1)
    assert filled.ask(closing, version).session_id == 0
    following = request(version, session_id=session_id, session_epoch=1)
    assert filled.ask(following, version).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


async def test_a_failing_disk(filled: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: Any) -> bytes:
        raise OSError(EIO, "no luck")

    monkeypatch.setattr(LocalFile, "pread", fail)
    answer = answer_of(filled.ask(request(16), 16))
    assert (answer.error_code, answer.high_watermark) == (56, -1)


@pytest.mark.parametrize("version", [7, 12, 18])
async def test_who_waits_is_answered_when_there_is_enough(filled: Broker, version: int) -> None:
    wire = filled.send(request(version, fetch_offset=18, max_wait_ms=60_000), version)
    assert wire.data is None

    def append(cluster: Any) -> None:
        cluster.append("orders", NOW_MS, index=1)
        partition = cluster.replicas.partition("orders", 1)
        (partitions,) = partition.watchers
        partitions.waiting.try_complete()

    append(filled.cluster)
    assert answer_of(wire.response).records
    filled.cluster.services.purgatory.expire_all()


@pytest.mark.parametrize(("is_made_anew", "code"), [(False, 3), (True, 103)])
async def test_a_session_by_id_whose_topic_is_deleted(
    filled: Broker, is_made_anew: bool, code: int
) -> None:
    """Kafka 4.3 has kept the topic's name in the session; without a session the id is unknown."""
    session_id = filled.ask(request(16, session_epoch=0), 16).session_id
    cluster = filled.cluster
    cluster.replay(RemoveTopicRecord(topic_id=cluster.image.topics["orders"].topic_id))
    for index in range(3):
        if partition := cluster.replicas.partitions.pop(("orders", index), None):
            partition.retire()
    if is_made_anew:
        cluster.add_topic("orders", 3, topic_id=uuid.UUID(int=77))
    for epoch in (1, 2):
        asked = request(16, session_id=session_id, session_epoch=epoch)
        assert answer_of(filled.ask(asked, 16)).error_code == code
    assert answer_of(filled.ask(request(16), 16)).error_code == 100
