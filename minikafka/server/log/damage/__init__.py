"""Searches a log for damage, and handles the damage that no other replica can replace.

Appends, reads and recovery only mark a damaged segment, and never import this package. The normal
remedy is a copy from another replica, which `replication.repair` makes
(docs/design/replication.md#damage-and-repair).
"""
