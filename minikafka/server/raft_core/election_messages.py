"""Builds the Vote, BeginQuorumEpoch and EndQuorumEpoch messages for the metadata log."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import begin_quorum_epoch, end_quorum_epoch, vote
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.server.raft_core.leader_and_epoch import METADATA_PARTITION

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
    from minikafka.server.raft_core.voters import ReplicaKey, VoterEndpoint


def vote_request(
    cluster_id: str | None,
    candidate: ReplicaKey,
    voter: ReplicaKey,
    *,
    epoch: int,
    last_epoch: int,
    end_offset: int,
    pre_vote: bool,
) -> vote.VoteRequest:
    """Build a Vote request.

    `epoch` is the sender's current epoch. For a pre-vote, the sender has not incremented its epoch
    yet.
    """
    data = vote.VoteRequestPartitionData(
        partition_index=METADATA_PARTITION,
        replica_epoch=epoch,
        replica_id=candidate[0],
        replica_directory_id=candidate[1],
        voter_directory_id=voter[1],
        last_offset_epoch=last_epoch,
        last_offset=end_offset,
        pre_vote=pre_vote,
    )
    return vote.VoteRequest(
        cluster_id=cluster_id,
        voter_id=voter[0],
        topics=[vote.VoteRequestTopicData(topic_name=METADATA_TOPIC, partitions=[data])],
    )


def vote_response(
    leader: LeaderAndEpoch, error: ErrorCode = ErrorCode.NONE, *, granted: bool = False
) -> vote.VoteResponse:
    data = vote.VoteResponsePartitionData(
        partition_index=METADATA_PARTITION,
        error_code=error,
        leader_id=leader.leader_id,
        leader_epoch=leader.epoch,
        vote_granted=granted,
    )
    return vote.VoteResponse(
        topics=[vote.VoteResponseTopicData(topic_name=METADATA_TOPIC, partitions=[data])],
    )


# --- BeginQuorumEpoch and EndQuorumEpoch


def begin_quorum_epoch_request(
    cluster_id: str | None,
    leader: LeaderAndEpoch,
    voter: ReplicaKey,
    endpoints: Iterable[VoterEndpoint],
) -> begin_quorum_epoch.BeginQuorumEpochRequest:
    """Build the request that announces a new leader and its endpoints to `voter`."""
    data = begin_quorum_epoch.BeginQuorumEpochRequestPartitionData(
        partition_index=METADATA_PARTITION,
        voter_directory_id=voter[1],
        leader_id=leader.leader_id,
        leader_epoch=leader.epoch,
    )
    topic = begin_quorum_epoch.BeginQuorumEpochRequestTopicData(
        topic_name=METADATA_TOPIC, partitions=[data]
    )
    return begin_quorum_epoch.BeginQuorumEpochRequest(
        cluster_id=cluster_id,
        voter_id=voter[0],
        topics=[topic],
        leader_endpoints=[
            begin_quorum_epoch.LeaderEndpoint(name=name, host=host, port=port)
            for name, host, port in endpoints
        ],
    )


def begin_quorum_epoch_response(
    leader: LeaderAndEpoch, error: ErrorCode = ErrorCode.NONE
) -> begin_quorum_epoch.BeginQuorumEpochResponse:
    data = begin_quorum_epoch.BeginQuorumEpochResponsePartitionData(
        partition_index=METADATA_PARTITION,
        error_code=error,
        leader_id=leader.leader_id,
        leader_epoch=leader.epoch,
    )
    topic = begin_quorum_epoch.BeginQuorumEpochResponseTopicData(
        topic_name=METADATA_TOPIC, partitions=[data]
    )
    return begin_quorum_epoch.BeginQuorumEpochResponse(topics=[topic])


def end_quorum_epoch_request(
    cluster_id: str | None, leader: LeaderAndEpoch, successors: Sequence[ReplicaKey]
) -> end_quorum_epoch.EndQuorumEpochRequest:
    """Build the EndQuorumEpoch request with which a Raft leader resigns. `successors` lists the
    preferred next leaders in order.
    """
    data = end_quorum_epoch.EndQuorumEpochRequestPartitionData(
        partition_index=METADATA_PARTITION,
        leader_id=leader.leader_id,
        leader_epoch=leader.epoch,
        preferred_successors=[node_id for node_id, _ in successors],
        preferred_candidates=[
            end_quorum_epoch.ReplicaInfo(candidate_id=node_id, candidate_directory_id=directory_id)
            for node_id, directory_id in successors
        ],
    )
    topic = end_quorum_epoch.EndQuorumEpochRequestTopicData(
        topic_name=METADATA_TOPIC, partitions=[data]
    )
    return end_quorum_epoch.EndQuorumEpochRequest(cluster_id=cluster_id, topics=[topic])


def end_quorum_epoch_response(
    leader: LeaderAndEpoch, error: ErrorCode = ErrorCode.NONE
) -> end_quorum_epoch.EndQuorumEpochResponse:
    data = end_quorum_epoch.EndQuorumEpochResponsePartitionData(
        partition_index=METADATA_PARTITION,
        error_code=error,
        leader_id=leader.leader_id,
        leader_epoch=leader.epoch,
    )
    topic = end_quorum_epoch.EndQuorumEpochResponseTopicData(
        topic_name=METADATA_TOPIC, partitions=[data]
    )
    return end_quorum_epoch.EndQuorumEpochResponse(topics=[topic])
