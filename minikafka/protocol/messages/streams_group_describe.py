"""Schemas of the StreamsGroupDescribe API (key 89), which returns the state, topology, members and
tasks of streams groups (KIP-1071).

- Version 1 adds the description of the topology (KIP-1331) and the assignor's name (KIP-1357).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.messages.streams_group_topology_description_update import (
    TopologyDescription,
)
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
)


class StreamsGroupDescribeRequest(Message, api_key=89, versions=(0, 1), flexible=0):
    group_ids: list[String] = FRESH
    include_authorized_operations: Bool = False
    include_topology_description: Annotated[Bool, since(1)] = False


class StreamsGroupDescribeResponse(Message, api_key=89, versions=(0, 1), flexible=0):
    throttle_time_ms: Int32 = 0
    groups: list[DescribedGroup] = FRESH


class DescribedGroup(Struct):
    error_code: Int16 = 0
    error_message: String | None = None
    group_id: String = ""
    group_state: String = ""
    group_epoch: Int32 = 0
    assignment_epoch: Int32 = 0
    # The topology metadata currently initialized for the streams application. It can be null in
    # case of a describe error.
    topology: Topology | None = None
    members: list[Member] = FRESH
    # A bit field of the operations that the client may perform on this group.
    authorized_operations: Int32 = -0x80000000
    topology_description: Annotated[TopologyDescription | None, since(1)] = None
    # 0 if the description was not requested, 1 if none is stored, 2 if it could not be read, and 3
    # if it is included.
    topology_description_status: Annotated[Int8, since(1)] = 0
    # The assignor that will compute the group's next assignment, or null after an error.
    assignor_name: Annotated[String | None, since(1), ignorable] = None


class Topology(Struct):
    # The epoch of the currently initialized topology for this group.
    epoch: Int32 = 0
    # The subtopologies of the streams application.
    subtopologies: list[Subtopology] | None = None


class Subtopology(Struct):
    subtopology_id: String = ""
    source_topics: list[String] = FRESH
    repartition_sink_topics: list[String] = FRESH
    state_changelog_topics: list[TopicInfo] = FRESH
    repartition_source_topics: list[TopicInfo] = FRESH


class TopicInfo(Struct):
    name: String = ""
    # The number of partitions in the topic. It can be 0 if no specific number of partitions is
    # enforced. It is always 0 for changelog topics.
    partitions: Int32 = 0
    # The replication factor of the topic. It can be 0 if the default replication factor should be
    # used.
    replication_factor: Int16 = 0
    topic_configs: list[KeyValue] = FRESH


class KeyValue(Struct):
    key: String = ""
    value: String = ""


class Member(Struct):
    member_id: String = ""
    member_epoch: Int32 = 0
    # The member instance ID for static membership.
    instance_id: String | None = None
    rack_id: String | None = None
    client_id: String = ""
    client_host: String = ""
    topology_epoch: Int32 = 0
    process_id: String = ""
    # The user-defined endpoint for Interactive Queries. Null if not defined for this client.
    user_endpoint: Endpoint | None = None
    # The client tags for rack-aware assignment.
    client_tags: list[KeyValue] = FRESH
    # The cumulative changelog offsets for tasks.
    task_offsets: list[TaskOffset] = FRESH
    # The cumulative changelog end offsets for tasks.
    task_end_offsets: list[TaskOffset] = FRESH
    assignment: Assignment = FRESH
    target_assignment: Assignment = FRESH
    # True for classic members that have not been upgraded yet.
    is_classic: Bool = False


class Endpoint(Struct):
    host: String = ""
    port: Uint16 = 0


class TaskOffset(Struct):
    subtopology_id: String = ""
    partition: Int32 = 0
    offset: Int64 = 0


class Assignment(Struct):
    active_tasks: list[TaskIds] = FRESH
    standby_tasks: list[TaskIds] = FRESH
    # The warm-up tasks for this client.
    warmup_tasks: list[TaskIds] = FRESH


class TaskIds(Struct):
    subtopology_id: String = ""
    partitions: list[Int32] = FRESH
