"""Streams groups (KIP-1071): the `modern` groups of Kafka Streams, whose members are given tasks.

The first member brings the `topology`; `configured_topology` works out the tasks and the internal
topics that follow from it and from the source topics. A `heartbeat` has them assigned, and tells
its member what stands in the way, and where the others are (`announcements`).
"""
