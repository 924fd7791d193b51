"""Streams groups (KIP-1071), the kind of modern group that assigns tasks to Kafka Streams.

The first member supplies the `topology`. `configured_topology` derives the tasks and internal
topics from it and from the source topics. `heartbeat` assigns the tasks and reports problems to the
member. `announcements` holds shutdown requests and the members' endpoints.
"""
