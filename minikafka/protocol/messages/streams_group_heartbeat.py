"""Schemas of the StreamsGroupHeartbeat API (key 88), which members of a streams group use to join,
stay alive, receive tasks and leave (KIP-1071).

- Version 1 widens the recovery lag to 64 bits, can request a topology description (KIP-1331), and
  can return the status MISSING_CLIENT_TAGS.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Int8,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    Uint16,
    ignorable,
    since,
    until,
)


class StreamsGroupHeartbeatRequest(Message, api_key=88, versions=(0, 1), flexible=0):
    group_id: String = ""
    # The client picks a random id, and uses it again when it rejoins.
    member_id: String = ""
    # A member repeats the epoch of its last response. Three values are commands: 0 joins, -1
    # leaves, and -2 leaves but reserves a static member's assignment for its restart.
    member_epoch: Int32 = 0
    # If this differs from the coordinator's value, the response has `partitions_by_user_endpoint`.
    endpoint_information_epoch: Int32 = 0
    # In the fields below, null (or -1 for the timeout) makes the coordinator keep what it has, so
    # most heartbeats are small.
    instance_id: String | None = None
    rack_id: String | None = None
    # A member that takes longer than this to confirm a revocation is removed from the group.
    rebalance_timeout_ms: Int32 = -1
    # Only a joining member may send this.
    topology: Topology | None = None
    # A member sends all three lists or none. It confirms a revocation by leaving the tasks out.
    active_tasks: list[TaskIds] | None = None
    standby_tasks: list[TaskIds] | None = None
    warmup_tasks: list[TaskIds] | None = None
    # The threads of one process share this id. The assignor never gives a process two copies of a
    # task.
    process_id: String | None = None
    # The application's `application.server`, which the coordinator passes on to the other members.
    # When a member joins, null removes its endpoint.
    user_endpoint: Endpoint | None = None
    client_tags: list[KeyValue] | None = None
    # These two lists show how far the member has restored its state. The coordinator keeps them in
    # memory.
    task_offsets: list[TaskOffset] | None = None
    task_end_offsets: list[TaskOffset] | None = None
    shutdown_application: Bool = False


class Topology(Struct):
    # A member whose epoch is behind the group's gets the status STALE_TOPOLOGY.
    epoch: Int32 = 0
    subtopologies: list[Subtopology] = FRESH


class Subtopology(Struct):
    subtopology_id: String = ""
    source_topics: list[String] = FRESH
    source_topic_regex: list[String] = FRESH
    state_changelog_topics: list[TopicInfo] = FRESH
    repartition_sink_topics: list[String] = FRESH
    repartition_source_topics: list[TopicInfo] = FRESH
    # The topics of each entry need equal partition counts, for example because they are joined.
    copartition_groups: list[CopartitionGroup] = FRESH


class TopicInfo(Struct):
    name: String = ""
    # With 0, the coordinator derives the count from the topology. A member may not choose it for a
    # changelog topic.
    partitions: Int32 = 0
    # 0 leaves the choice to the cluster when the topic is created.
    replication_factor: Int16 = 0
    topic_configs: list[KeyValue] = FRESH


class KeyValue(Struct):
    key: String = ""
    value: String = ""


class CopartitionGroup(Struct):
    source_topics: list[Int16] = FRESH
    source_topic_regex: list[Int16] = FRESH
    repartition_source_topics: list[Int16] = FRESH


class TaskIds(Struct):
    subtopology_id: String = ""
    partitions: list[Int32] = FRESH


class Endpoint(Struct):
    host: String = ""
    port: Uint16 = 0


class TaskOffset(Struct):
    subtopology_id: String = ""
    partition: Int32 = 0
    offset: Int64 = 0


class StreamsGroupHeartbeatResponse(Message, api_key=88, versions=(0, 1), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    member_id: String = ""
    member_epoch: Int32 = 0
    heartbeat_interval_ms: Int32 = 0
    acceptable_recovery_lag_legacy: Annotated[Int32, until(0)] = 0
    # The group's `streams.task.offset.interval.ms`, which is how often to send `task_offsets`.
    task_offset_interval_ms: Int32 = 0
    # The group's `streams.acceptable.recovery.lag`, in offsets.
    acceptable_recovery_lag: Annotated[Int64, since(1), ignorable] = -1
    status: list[Status] | None = FRESH
    # The three lists replace the member's whole assignment. With null, the member keeps what it
    # has.
    active_tasks: list[TaskIds] | None = None
    standby_tasks: list[TaskIds] | None = None
    # minikafka assigns no warm-up tasks.
    warmup_tasks: list[TaskIds] | None = None
    # minikafka never sets this, because it stores no descriptions.
    topology_description_required: Annotated[Bool, since(1)] = False
    endpoint_information_epoch: Int32 = 0
    # Members route queries to each other with this. It is sent only if the request's
    # `endpoint_information_epoch` is outdated.
    partitions_by_user_endpoint: list[EndpointToPartitions] | None = None


class Status(Struct):
    # A value of the streams coordinator's `StatusCode`.
    status_code: Int8 = 0
    status_detail: String = ""


class EndpointToPartitions(Struct):
    user_endpoint: Endpoint = FRESH
    active_partitions: list[TopicPartition] = FRESH
    standby_partitions: list[TopicPartition] = FRESH


class TopicPartition(Struct):
    topic: String = ""
    partitions: list[Int32] = FRESH
