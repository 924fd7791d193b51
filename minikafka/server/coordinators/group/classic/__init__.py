"""Groups of the classic protocol, in which a member makes the assignment.

`group` and `member` are the state; the other modules decide requests. What survives a broker is in
the log: the members and assignments of the last synced generation. A rebalance in progress is in
memory only: when the coordinator moves, clients join again.
"""
