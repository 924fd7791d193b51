"""Commits, fetches and expires the offsets of groups, including transactional offsets.

Offsets are keyed by topic name, but can hold a topic id, which reveals a recreated topic. An offset
whose topic id no longer exists is ignored, and removed at the next retention check. An offset
without an id stays valid unless the coordinator sees the deletion.
"""
