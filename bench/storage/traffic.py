"""Blocking request helpers for the storage scenarios, built on minikafka's protocol classes."""

import time
from pathlib import Path
from typing import Any

from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

TIMEOUT_S = 300.0
PARTITIONS_PER_TOPIC = 1_000
_LATEST = -1
_RETRY_S = 0.005


def connect(broker: RunningBroker) -> Peer:
    return Peer(broker.host, broker.port, timeout_s=TIMEOUT_S)


def create(peer: Peer, name: str, partitions: int, replicas: int = 1) -> None:
    """Send a CreateTopics request. The broker may still be creating the logs when this returns."""
    topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=replicas)
    request = CreateTopicsRequest(topics=[topic], timeout_ms=int(TIMEOUT_S * 1000))
    (response,) = peer.call(request, 7).topics
    assert response.error_code == ErrorCode.NONE, response


def produce_when_ready(topic: Topic, partition: int, batch: bytes) -> None:
    """Produce the batch, retrying until the partition accepts it."""
    deadline = time.monotonic() + TIMEOUT_S
    while topic.produce(batch, partition=partition).error_code:
        assert time.monotonic() < deadline, f"{topic.name}-{partition} keeps rejecting writes"
        time.sleep(_RETRY_S)


def count_available(peer: Peer, topic: str, partitions: int) -> int:
    """Return how many partitions report an end offset above 0 in one ListOffsets request."""
    asked = [
        ListOffsetsPartition(partition_index=index, timestamp=_LATEST)
        for index in range(partitions)
    ]
    request = ListOffsetsRequest(
        replica_id=-1, topics=[ListOffsetsTopic(name=topic, partitions=asked)]
    )
    (response,) = peer.call(request, 7).topics
    return sum(1 for found in response.partitions if not found.error_code and found.offset > 0)


def metadata(peer: Peer, name: str) -> Any:
    return peer.call(MetadataRequest(topics=[MetadataRequestTopic(name=name)]), 9)


def open_files(pid: int) -> int:
    return len(list(Path(f"/proc/{pid}/fd").iterdir()))
