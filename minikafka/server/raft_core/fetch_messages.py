"""Builds and inspects the Fetch and FetchSnapshot messages for the metadata log."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import fetch, fetch_snapshot
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.server.raft_core.leader_and_epoch import METADATA_PARTITION, METADATA_TOPIC_ID

if TYPE_CHECKING:
    from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
    from minikafka.server.raft_core.voters import ReplicaKey

_REPLICA_STATE_SINCE: Final = 15
"""The first Fetch version that carries the node id in ReplicaState instead of ReplicaId."""


def fetch_request(
    cluster_id: str | None,
    replica: ReplicaKey,
    *,
    epoch: int,
    offset: int,
    last_epoch: int,
    high_watermark: int,
    max_wait_ms: int,
    max_bytes: int,
) -> fetch.FetchRequest:
    """Build a request that fetches the metadata log from `offset` on.

    By sending the request, this node confirms that it has all earlier records on disk.
    """
    partition = fetch.FetchPartition(
        partition=METADATA_PARTITION,
        current_leader_epoch=epoch,
        fetch_offset=offset,
        last_fetched_epoch=last_epoch,
        partition_max_bytes=max_bytes,
        replica_directory_id=replica[1],
        high_watermark=high_watermark,
    )
    return fetch.FetchRequest(
        cluster_id=cluster_id,
        replica_state=fetch.ReplicaState(replica_id=replica[0]),
        max_wait_ms=max_wait_ms,
        max_bytes=max_bytes,
        topics=[
            fetch.FetchTopic(
                topic=METADATA_TOPIC, topic_id=METADATA_TOPIC_ID, partitions=[partition]
            )
        ],
    )


def fetch_request_for_version(request: fetch.FetchRequest, version: int) -> fetch.FetchRequest:
    """Adapt a Fetch request to the given protocol version. Before version 15, the sender's node id
    is in ReplicaId instead of ReplicaState, so a modified copy is returned.
    """
    state = request.replica_state
    if version >= _REPLICA_STATE_SINCE or state is None:
        return request
    older = copy(request)
    older.replica_id = state.replica_id
    older.replica_state = fetch.ReplicaState()
    return older


def fetch_response(
    leader: LeaderAndEpoch,
    error: ErrorCode = ErrorCode.NONE,
    *,
    high_watermark: int = -1,
    log_start_offset: int = 0,
    diverging: tuple[int, int] | None = None,
    snapshot: tuple[int, int] | None = None,
) -> fetch.FetchResponse:
    """Build a response without records to a Fetch request for the metadata log.

    `diverging` is the (epoch, end offset) at which the follower's log diverges from the leader's.
    `snapshot` is the (end offset, epoch) of a snapshot that the follower must fetch first.
    """
    data = fetch.PartitionData(
        partition_index=METADATA_PARTITION,
        error_code=error,
        high_watermark=high_watermark,
        log_start_offset=log_start_offset,
        current_leader=fetch.LeaderIdAndEpoch(
            leader_id=leader.leader_id, leader_epoch=leader.epoch
        ),
        records=b"",
    )
    if diverging is not None:
        data.diverging_epoch = fetch.EpochEndOffset(epoch=diverging[0], end_offset=diverging[1])
    if snapshot is not None:
        data.snapshot_id = fetch.SnapshotId(end_offset=snapshot[0], epoch=snapshot[1])
    topic = fetch.FetchableTopicResponse(
        topic=METADATA_TOPIC, topic_id=METADATA_TOPIC_ID, partitions=[data]
    )
    return fetch.FetchResponse(responses=[topic])


def fetching_replica(request: fetch.FetchRequest) -> ReplicaKey:
    """Return the node id and directory id of the replica that sent a Fetch of any version."""
    state = request.replica_state
    node_id = state.replica_id if state is not None and state.replica_id >= 0 else None
    partition = request.topics[0].partitions[0]
    return (request.replica_id if node_id is None else node_id), partition.replica_directory_id


def is_for_metadata(request: fetch.FetchRequest) -> bool:
    """Return whether the request fetches only `__cluster_metadata-0`, identified by topic id.

    Older versions that use topic names fail this check and get `INVALID_REQUEST`, as in Kafka.
    """
    if len(request.topics) != 1 or len(request.topics[0].partitions) != 1:
        return False
    topic = request.topics[0]
    return (
        topic.topic_id == METADATA_TOPIC_ID and topic.partitions[0].partition == METADATA_PARTITION
    )


def fetch_snapshot_request(
    cluster_id: str | None,
    replica: ReplicaKey,
    *,
    epoch: int,
    snapshot: tuple[int, int],
    position: int,
    max_bytes: int,
) -> fetch_snapshot.FetchSnapshotRequest:
    """Build a FetchSnapshot request for the bytes of a snapshot from `position` on.

    `snapshot` identifies the snapshot by its (end offset, epoch).
    """
    partition = fetch_snapshot.FetchSnapshotRequestPartitionSnapshot(
        partition=METADATA_PARTITION,
        current_leader_epoch=epoch,
        snapshot_id=fetch_snapshot.SnapshotId(end_offset=snapshot[0], epoch=snapshot[1]),
        position=position,
        replica_directory_id=replica[1],
    )
    topic = fetch_snapshot.FetchSnapshotRequestTopicSnapshot(
        name=METADATA_TOPIC, partitions=[partition]
    )
    return fetch_snapshot.FetchSnapshotRequest(
        cluster_id=cluster_id, replica_id=replica[0], max_bytes=max_bytes, topics=[topic]
    )


def fetch_snapshot_response(
    leader: LeaderAndEpoch, error: ErrorCode = ErrorCode.NONE
) -> fetch_snapshot.FetchSnapshotResponse:
    """Build a FetchSnapshot response without data. The data is added from the snapshot file when
    the response is sent.
    """
    data = fetch_snapshot.FetchSnapshotResponsePartitionSnapshot(
        index=METADATA_PARTITION,
        error_code=error,
        current_leader=fetch_snapshot.LeaderIdAndEpoch(
            leader_id=leader.leader_id, leader_epoch=leader.epoch
        ),
    )
    topic = fetch_snapshot.FetchSnapshotResponseTopicSnapshot(
        name=METADATA_TOPIC, partitions=[data]
    )
    return fetch_snapshot.FetchSnapshotResponse(topics=[topic])
