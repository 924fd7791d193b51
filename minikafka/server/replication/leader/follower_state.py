"""The leader's view of one follower's log end offset and lag (Kafka: ReplicaState).

A follower fetches from its log end offset. It counts as caught up if that offset has reached the
leader's log end offset, either now or as of the follower's previous fetch. The second case matters
because a follower is always slightly behind while producers are writing.
"""

from collections.abc import Callable, Iterable

UNKNOWN = -1
NEVER_MS = -(2**62)


class Follower:
    """The leader's state for one follower of a partition, during one leader epoch.

    The offsets are -1 until the follower's first fetch. `broker_epoch` also stays -1 if the fetches
    do not include it. Times are on the event loop's clock. `reported_by` is the entry of the Fetch
    request or fetch session from which these values were last taken. `blocked_offset` is the
    offset of the last fetch that failed because the leader's log is damaged.
    """

    __slots__ = (
        "blocked_offset",
        "broker_epoch",
        "last_caught_up_ms",
        "last_fetch_leader_end_offset",
        "last_fetch_ms",
        "log_end_offset",
        "log_start_offset",
        "replica_id",
        "reported_by",
    )

    def __init__(self, replica_id: int, last_caught_up_ms: int) -> None:
        self.replica_id = replica_id
        self.broker_epoch = UNKNOWN
        self.log_start_offset = UNKNOWN
        self.log_end_offset = UNKNOWN
        self.blocked_offset = UNKNOWN
        self.last_caught_up_ms = last_caught_up_ms
        self.last_fetch_ms = NEVER_MS
        self.last_fetch_leader_end_offset = UNKNOWN
        self.reported_by: object = None

    def __repr__(self) -> str:
        return f"<Follower {self.replica_id} at {self.log_end_offset}>"

    def update_fetch_state(self, fetch_offset: int, leader_end_offset: int, now_ms: int) -> None:
        """Record that the follower has fetched from `fetch_offset`, and update the time at which it
        was last caught up with the leader.
        """
        if fetch_offset >= leader_end_offset:
            if self.last_caught_up_ms < now_ms:
                self.last_caught_up_ms = now_ms
        elif 0 <= self.last_fetch_leader_end_offset <= fetch_offset:
            self.last_caught_up_ms = max(self.last_caught_up_ms, self.last_fetch_ms)
        self.log_end_offset = fetch_offset
        self.last_fetch_ms = now_ms
        self.last_fetch_leader_end_offset = leader_end_offset

    def forget_catching_up(self) -> None:
        """Forget when the follower was last caught up, because its broker has restarted.

        The new process may have a long backlog or an empty disk. If it counted as about to join the
        ISR, the high watermark would wait for it for up to `replica.lag.time.max.ms`.
        """
        self.last_caught_up_ms = self.last_fetch_ms = NEVER_MS

    def has_deleted_below(self, offset: int) -> bool:
        """Return whether the follower is known to have no record below `offset`."""
        return max(self.log_start_offset, 0) >= offset

    def is_caught_up(self, leader_end_offset: int, now_ms: int, lag_max_ms: int) -> bool:
        """Return whether the follower has all records now, or had them within the last
        `lag_max_ms`.
        """
        return (
            self.log_end_offset == leader_end_offset
            or now_ms - self.last_caught_up_ms <= lag_max_ms
        )


def low_watermark(
    log_start_offset: int, followers: Iterable[Follower], is_alive: Callable[[int], bool]
) -> int:
    """Return the smallest log start offset among the leader and its live followers.

    The result is -1 while a live follower has not fetched yet.
    """
    known = [follower.log_start_offset for follower in followers if is_alive(follower.replica_id)]
    return min([log_start_offset, *known])
