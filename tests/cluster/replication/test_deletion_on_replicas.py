"""DeleteRecords responds only after every live replica has deleted the records."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from harness.protocol.peer import Topic, batch_of

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    directory: Path = tmp_path_factory.mktemp("deletion")
    with RunningCluster(directory, first_id=1) as running:
        running.create_topic("events", assignment=[[1, 2, 3]])
        with running[1].peer(30) as peer:
            topic = Topic(peer, "events")
            for _ in range(10):
                assert topic.produce(batch_of(b"x")).error_code == ErrorCode.NONE
        yield running


def delete(cluster: RunningCluster, offset: int, timeout_ms: int) -> tuple[int, int]:
    wanted = DeleteRecordsPartition(partition_index=0, offset=offset)
    topic = DeleteRecordsTopic(name="events", partitions=[wanted])
    with cluster[1].peer(40) as peer:
        request = DeleteRecordsRequest(topics=[topic], timeout_ms=timeout_ms)
        (found,) = peer.call(request, 2).topics
    (partition,) = found.partitions
    return partition.error_code, partition.low_watermark


def test_response_reports_the_low_watermark_of_all_replicas(cluster: RunningCluster) -> None:
    assert delete(cluster, 2, 30_000) == (ErrorCode.NONE, 2)
    assert delete(cluster, 1, 30_000) == (ErrorCode.NONE, 2)


def test_request_waits_for_an_unresponsive_replica(cluster: RunningCluster) -> None:
    assert delete(cluster, 3, 30_000) == (ErrorCode.NONE, 3)
    cluster[3].pause()
    try:
        assert delete(cluster, 5, 1500) == (ErrorCode.REQUEST_TIMED_OUT, 3)
    finally:
        cluster[3].resume()
    # The leader has deleted the records despite the timeout.
    assert delete(cluster, 4, 30_000) == (ErrorCode.NONE, 5)
    assert delete(cluster, -1, 30_000) == (ErrorCode.NONE, 10)
