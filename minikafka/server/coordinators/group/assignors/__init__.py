"""The server-side assignors, which distribute partitions or tasks among group members.

Consumer groups use `uniform` or `range`, share groups use `simple`, and streams groups use
`sticky`. Each module has an `assign` function that computes the next target assignment from the
members and their previous targets. The result is deterministic and does not depend on the order of
the members. Every `assign` is a generator that reports its effort, so that its caller can pause it.
"""
