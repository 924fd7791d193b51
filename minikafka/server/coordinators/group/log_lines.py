"""What the log says of members that are taken out, whatever the kind of their group.

Each line takes the group id, the member id and the member's host.
"""

from typing import Final

SESSION_TIMED_OUT: Final = (
    "group %s: member %s at %s is removed: its session has timed out, no heartbeat came"
)
REBALANCE_TIMED_OUT: Final = (
    "group %s: member %s at %s is removed: it has timed out in a rebalance (max.poll.interval.ms)"
)
