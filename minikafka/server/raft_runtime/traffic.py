"""Counters for this node's Raft traffic, which the metrics endpoint exports."""

from dataclasses import dataclass


@dataclass(slots=True)
class QuorumTraffic:
    """Totals since startup for this node's outgoing Raft requests and their responses.

    Byte counts exclude headers. `commits` and `commit_wait_s` measure how often and how long this
    node has waited for commits as the leader.
    """

    requests: int = 0
    request_bytes: int = 0
    responses: int = 0
    response_bytes: int = 0
    commits: int = 0
    commit_wait_s: float = 0.0
