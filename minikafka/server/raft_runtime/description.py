"""Builds the DescribeQuorum response on the leader of the metadata quorum."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    DescribeQuorumResponsePartitionData,
    DescribeQuorumResponseTopicData,
    Listener,
    Node,
    ReplicaState,
)
from minikafka.protocol.topic_names import METADATA_TOPIC
from minikafka.server.raft_core.leader_state import ReplicaFetchState

if TYPE_CHECKING:
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_core.voters import Voter

_METADATA_PARTITION: Final = 0
_WITH_NODES: Final = 2
_UNKNOWN: Final = -1
OBSERVER_SESSION_MS: Final = 300_000
"""The time for which an observer stays listed after its last fetch."""


def describe_quorum(
    request: DescribeQuorumRequest,
    version: int,
    *,
    node: RaftNode,
    image: MetadataImage,
    log_end_offset: int,
    wall_ms: int,
    now_ms: int,
    can_append: bool = True,
) -> DescribeQuorumResponse:
    """Build the response to a DescribeQuorum request. If the request names any partition other than
    `__cluster_metadata-0`, all of its partitions get `UNKNOWN_TOPIC_OR_PARTITION`.

    `image` provides the controllers' endpoints. `wall_ms` and `now_ms` are the current wall-clock
    and event loop times, which are needed to convert fetch times to timestamps.

    The only voter remains the leader when it cannot append. It then reports no time at which it
    was caught up, so that it does not look healthy (docs/design/disks.md#a-full-metadata-log).
    """
    requested = [(t.topic_name, p.partition_index) for t in request.topics for p in t.partitions]
    if requested != [(METADATA_TOPIC, _METADATA_PARTITION)]:
        return (
            refuse_partitions(request, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            if requested
            else _empty_description(request)
        )
    replicas = _Replicas(node, log_end_offset, wall_ms=wall_ms, behind_ms=wall_ms - now_ms)
    with_directory = version >= _WITH_NODES
    partition = DescribeQuorumResponsePartitionData(
        partition_index=_METADATA_PARTITION,
        leader_id=node.leader_id,
        leader_epoch=node.epoch,
        high_watermark=node.high_watermark,
        current_voters=[replicas.voter(v, with_directory=with_directory) for v in node.voters],
        observers=replicas.observers(now_ms, with_directory=with_directory),
    )
    if not can_append:
        for voter in partition.current_voters:
            voter.last_caught_up_timestamp = _UNKNOWN
    return DescribeQuorumResponse(
        topics=[DescribeQuorumResponseTopicData(topic_name=METADATA_TOPIC, partitions=[partition])],
        nodes=[_node(voter, image) for voter in node.voters] if version >= _WITH_NODES else [],
    )


class _Replicas:
    """Converts the Raft leader's record of each replica's fetch progress to the `ReplicaState`
    entries of a DescribeQuorum response.
    """

    def __init__(
        self, node: RaftNode, log_end_offset: int, *, wall_ms: int, behind_ms: int
    ) -> None:
        self._node = node
        self._log_end_offset = log_end_offset
        self._wall_ms = wall_ms
        self._behind_ms = behind_ms
        state = node.leader_state
        self._known = [] if state is None else list(state.replica_states.items())

    def voter(self, voter: Voter, *, with_directory: bool) -> ReplicaState:
        """Return the replication progress of a voter, for a DescribeQuorum response.

        If the voter has no directory id, several replicas with its node id may match. The replica
        that fetched most recently is then used.
        """
        if voter.node_id == self._node.node_id:
            state = ReplicaState(
                replica_id=voter.node_id,
                log_end_offset=self._log_end_offset,
                last_fetch_timestamp=self._wall_ms,
                last_caught_up_timestamp=self._wall_ms,
            )
        else:
            incarnations = [
                replica
                for (node_id, directory_id), replica in self._known
                if node_id == voter.node_id and self._node.voters.is_voter(node_id, directory_id)
            ]
            found = max(
                incarnations, key=lambda replica: replica.last_fetch_ms, default=ReplicaFetchState()
            )
            state = self._state(voter.node_id, found)
        if with_directory:
            state.replica_directory_id = voter.directory_id
        return state

    def observers(self, now_ms: int, *, with_directory: bool) -> list[ReplicaState]:
        """Describe the replicas that have fetched recently and are not voters."""
        found = []
        for (node_id, directory_id), replica in self._known:
            is_lost = replica.last_fetch_ms < now_ms - OBSERVER_SESSION_MS
            if is_lost or self._node.voters.is_voter(node_id, directory_id):
                continue
            state = self._state(node_id, replica)
            if with_directory:
                state.replica_directory_id = directory_id
            found.append(state)
        return found

    def _state(self, node_id: int, replica: ReplicaFetchState) -> ReplicaState:
        return ReplicaState(
            replica_id=node_id,
            log_end_offset=replica.end_offset,
            last_fetch_timestamp=self._timestamp(replica.last_fetch_ms),
            last_caught_up_timestamp=self._timestamp(replica.last_caught_up_ms),
        )

    def _timestamp(self, at_ms: int) -> int:
        return _UNKNOWN if at_ms < 0 else at_ms + self._behind_ms


def _node(voter: Voter, image: MetadataImage) -> Node:
    """Return a voter's endpoints from the voter set, or else from its controller registration."""
    endpoints = list(voter.endpoints)
    registered = image.controllers.get(voter.node_id)
    if not endpoints and registered is not None:
        endpoints = [(found.name, found.host, found.port) for found in registered.endpoints]
    return Node(
        node_id=voter.node_id,
        listeners=[Listener(name=name, host=host, port=port) for name, host, port in endpoints],
    )


def _empty_description(request: DescribeQuorumRequest) -> DescribeQuorumResponse:
    topics = [DescribeQuorumResponseTopicData(topic_name=t.topic_name) for t in request.topics]
    return DescribeQuorumResponse(topics=topics)


def refuse_partitions(request: DescribeQuorumRequest, code: ErrorCode) -> DescribeQuorumResponse:
    """Return a response in which every requested partition has the error `code`."""
    return DescribeQuorumResponse(
        topics=[
            DescribeQuorumResponseTopicData(
                topic_name=topic.topic_name,
                partitions=[
                    DescribeQuorumResponsePartitionData(
                        partition_index=partition.partition_index,
                        error_code=code,
                        error_message=code.message,
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )
