"""Metrics for this node's role in the metadata quorum, as a voter or an observer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.runtime.clock import real_time_s
from minikafka.server.metrics.recent import RecentIncrease
from minikafka.server.raft_core.states import FollowerState

if TYPE_CHECKING:
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.raft_core.node import RaftNode
    from minikafka.server.raft_runtime.manager import RaftManager


class QuorumSeries:
    """Writes the Raft metrics, and keeps the earlier values needed for rates and averages."""

    def __init__(self, quorum: RaftManager) -> None:
        self._quorum = quorum
        now_s = real_time_s()
        self._records = RecentIncrease(quorum.log_end_offset, now_s)
        self._commits = RecentIncrease(0, now_s)
        self._commit_wait_s = RecentIncrease(0, now_s)

    def write(self, out: Exposition) -> None:
        """Write the equivalents of Kafka's `raft-metrics` and `raft-channel-metrics`."""
        quorum, now_s = self._quorum, real_time_s()
        node, traffic = quorum.node, quorum.traffic
        rate = self._records.rate(quorum.log_end_offset, now_s)
        commits, _ = self._commits.observe(traffic.commits, now_s)
        wait_s, _ = self._commit_wait_s.observe(traffic.commit_wait_s, now_s)
        vote = node.node_id if node.is_leader else node.state.election_state().voted_id
        for name, help_text, value in (
            ("current_leader", "Id of the quorum leader, or -1 if unknown.", quorum.leader_id),
            ("current_epoch", "Current epoch of the metadata quorum.", node.epoch),
            (
                "current_vote",
                "Id of the node that this node voted for, or -1 if it has not voted.",
                vote,
            ),
            (
                "high_watermark",
                "High watermark of the metadata log, or -1 if unknown.",
                node.high_watermark,
            ),
            ("log_end_offset", "End offset of the metadata log.", quorum.log_end_offset),
            (
                "append_records_rate",
                "Number of metadata records that this node appends per second as the quorum "
                "leader.",
                rate * node.is_leader,
            ),
            (
                "fetch_records_rate",
                "Number of metadata records that this node fetches per second from the quorum "
                "leader.",
                rate * (not node.is_leader),
            ),
            (
                "commit_latency_avg",
                "Average time in ms that this node takes to commit metadata as the quorum leader.",
                commits and wait_s * 1000 / commits,
            ),
        ):
            out.gauge(f"kafka_server_raftmetrics_{name}", help_text).add(value)
        out.gauge("kafka_server_raftmetrics_current_state", "This node's role in the quorum.").add(
            1, f'current_state="{_state_name(node)}"'
        )
        for name, help_text, value in (
            (
                "request",
                "Number of Raft requests that this node has sent to other nodes.",
                traffic.requests,
            ),
            ("outgoing_byte", "Bytes sent in Raft requests.", traffic.request_bytes),
            ("response", "Raft responses received.", traffic.responses),
            ("incoming_byte", "Bytes received in Raft responses.", traffic.response_bytes),
        ):
            out.counter(f"kafka_server_raftchannelmetrics_{name}_total", help_text).add(value)


def _state_name(node: RaftNode) -> str:
    if isinstance(node.state, FollowerState):
        is_voter = node.voters.is_voter(node.node_id, node.directory_id)
        return "follower" if is_voter else "observer"
    return type(node.state).__name__.removesuffix("State").lower()
