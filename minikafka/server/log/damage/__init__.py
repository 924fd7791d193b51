"""Searches a log for damage, and handles the damage that no other replica can replace.

    marked_segments    says whether an open log is damaged
    background_check   reads a whole log, to find damage before a client does
    lost_start         skips the oldest offsets of an open log, if their files are gone
    saved_tail         copies the records that a log must remove because of a loss elsewhere
    offline_repair     rewrites the damaged segments of a stopped node

`PartitionLog` and its parts only mark a damaged segment, and never import this package. So the
code with which recovery and reads notice damage stays beside them. The normal remedy is a copy from
another replica, which `replication.repair` makes (docs/design/replication.md#damage-and-repair).
"""
