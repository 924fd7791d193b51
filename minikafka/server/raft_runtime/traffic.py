"""Counters of this node's part in the quorum, for its metrics."""

from dataclasses import dataclass


@dataclass(slots=True)
class QuorumTraffic:
    """Since the start: its requests to other nodes and their responses, without headers; and how
    often and how long it has waited, as the leader, for records to be committed.
    """

    requests: int = 0
    request_bytes: int = 0
    responses: int = 0
    response_bytes: int = 0
    commits: int = 0
    commit_wait_s: float = 0.0
