"""What a leader knows of one follower (Kafka's ReplicaState): its log end offset, and its lag.

A follower fetches from the end of its log. It has *caught up* when that is the end of the leader's
log, or was at its previous fetch: while a partition is written to, a follower is always a little
behind.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

UNKNOWN = -1
NEVER_MS = -(2**62)


class Follower:
    """One replica of a partition as its leader sees it, in one leader epoch.

    Offsets are -1 until its first fetch, `broker_epoch` also when its fetches name none. Times are
    the loop's.
    """

    __slots__ = (
        "broker_epoch",
        "last_caught_up_ms",
        "last_fetch_leader_end_offset",
        "last_fetch_ms",
        "log_end_offset",
        "log_start_offset",
        "replica_id",
    )

    def __init__(self, replica_id: int, last_caught_up_ms: int) -> None:
        self.replica_id = replica_id
        self.broker_epoch = UNKNOWN
        self.log_start_offset = UNKNOWN
        self.log_end_offset = UNKNOWN
        self.last_caught_up_ms = last_caught_up_ms
        self.last_fetch_ms = NEVER_MS
        self.last_fetch_leader_end_offset = UNKNOWN

    def __repr__(self) -> str:
        return f"<Follower {self.replica_id} at {self.log_end_offset}>"

    def update_fetch_state(self, fetch_offset: int, leader_end_offset: int, now_ms: int) -> None:
        """It fetches from `fetch_offset`, while the leader's log ends at `leader_end_offset`."""
        if fetch_offset >= leader_end_offset:
            self.last_caught_up_ms = max(self.last_caught_up_ms, now_ms)
        elif 0 <= self.last_fetch_leader_end_offset <= fetch_offset:
            self.last_caught_up_ms = max(self.last_caught_up_ms, self.last_fetch_ms)
        self.log_end_offset = fetch_offset
        self.last_fetch_ms = now_ms
        self.last_fetch_leader_end_offset = leader_end_offset

    def is_caught_up(self, leader_end_offset: int, now_ms: int, lag_max_ms: int) -> bool:
        """Whether it has all records, or had them not longer than `lag_max_ms` ago."""
        return (
            self.log_end_offset == leader_end_offset
            or now_ms - self.last_caught_up_ms <= lag_max_ms
        )


def low_watermark(
    log_start_offset: int, followers: Iterable[Follower], is_alive: Callable[[int], bool]
) -> int:
    """The smallest log start offset of the leader and the followers whose brokers are alive; -1
    while one of these has not fetched."""
    known = [follower.log_start_offset for follower in followers if is_alive(follower.replica_id)]
    return min([log_start_offset, *known])
