"""The messages that are logged when a member is removed from a group after a timeout.

The arguments of each message are the group id, the member id and the member's host.
"""

from typing import Final

SESSION_TIMED_OUT: Final = (
    "group %s: member %s at %s was removed because its session has timed out (no heartbeat)"
)
REBALANCE_TIMED_OUT: Final = (
    "group %s: member %s at %s was removed because it timed out in a rebalance "
    "(max.poll.interval.ms)"
)
