"""Builds the AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter messages (KIP-853).

A controller that joins automatically asks for an answer before the commit. A leader before Kafka
4.2 cannot give one, and would block the fetch that the commit may need, so it gets no such request.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import add_raft_voter, remove_raft_voter, update_raft_voter

if TYPE_CHECKING:
    from minikafka.server.raft_core.leader_and_epoch import LeaderAndEpoch
    from minikafka.server.raft_core.voters import ReplicaKey, Voter


def update_raft_voter_request(
    cluster_id: str | None, epoch: int, voter: Voter
) -> update_raft_voter.UpdateRaftVoterRequest:
    """Build a request that reports a voter's endpoints and kraft.version range to the leader."""
    lowest, highest = voter.kraft_versions
    return update_raft_voter.UpdateRaftVoterRequest(
        cluster_id=cluster_id,
        current_leader_epoch=epoch,
        voter_id=voter.node_id,
        voter_directory_id=voter.directory_id,
        listeners=[
            update_raft_voter.Listener(name=name, host=host, port=port)
            for name, host, port in voter.endpoints
        ],
        kraft_version_feature=update_raft_voter.KRaftVersionFeature(
            min_supported_version=lowest, max_supported_version=highest
        ),
    )


def add_raft_voter_request(
    cluster_id: str | None, voter: Voter, timeout_ms: int
) -> add_raft_voter.AddRaftVoterRequest:
    """Build a request to add `voter`. The leader responds without waiting for the commit."""
    return add_raft_voter.AddRaftVoterRequest(
        cluster_id=cluster_id,
        timeout_ms=timeout_ms,
        voter_id=voter.node_id,
        voter_directory_id=voter.directory_id,
        listeners=[
            add_raft_voter.Listener(name=name, host=host, port=port)
            for name, host, port in voter.endpoints
        ],
        ack_when_committed=False,
    )


def remove_raft_voter_request(
    cluster_id: str | None, voter: ReplicaKey
) -> remove_raft_voter.RemoveRaftVoterRequest:
    node_id, directory_id = voter
    return remove_raft_voter.RemoveRaftVoterRequest(
        cluster_id=cluster_id, voter_id=node_id, voter_directory_id=directory_id
    )


def update_raft_voter_response(
    leader: LeaderAndEpoch, error: ErrorCode = ErrorCode.NONE
) -> update_raft_voter.UpdateRaftVoterResponse:
    return update_raft_voter.UpdateRaftVoterResponse(
        error_code=error,
        current_leader=update_raft_voter.CurrentLeader(
            leader_id=leader.leader_id, leader_epoch=leader.epoch
        ),
    )
