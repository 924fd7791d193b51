"""Streams groups (KIP-1071), in which the coordinator assigns tasks to the threads of a Kafka
Streams application.

The first member supplies the `topology`. `configured_topology` derives the tasks and internal
topics from it and from the source topics. `heartbeat` assigns the tasks and reports problems to the
member. `announcements` holds shutdown requests and the members' endpoints.
"""
