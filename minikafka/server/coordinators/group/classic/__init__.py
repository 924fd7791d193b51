"""Groups that use the classic protocol, in which one member computes the assignment.

`group` and `member` hold the state, and the other modules handle requests. The log stores the
members and assignments of the last completed generation. A rebalance in progress exists only in
memory, so clients rejoin if the coordinator moves.
"""
