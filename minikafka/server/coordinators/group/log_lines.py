"""The messages that the timers of a group log.

The arguments of a message about a timeout are the group id, the member id and the member's host.
"""

from typing import Final

SESSION_TIMED_OUT: Final = (
    "group %s: member %s at %s was removed because its session has timed out (no heartbeat)"
)
REBALANCE_TIMED_OUT: Final = (
    "group %s: member %s at %s was removed because it timed out in a rebalance "
    "(max.poll.interval.ms)"
)
PATTERN_REFUSED: Final = (
    "group %s: a stored subscription pattern keeps its topics, but matches no new ones until its "
    "consumers change it: %s"
)
