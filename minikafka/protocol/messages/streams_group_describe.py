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
    topology: Topology | None = None
    members: list[Member] = FRESH
    # Bit n is set if the caller is allowed `AclOperation` n. The default means "not computed".
    authorized_operations: Int32 = -0x80000000
    topology_description: Annotated[TopologyDescription | None, since(1)] = None
    # minikafka stores no descriptions, so it sends 1 (not stored) if the client asked for one, and
    # otherwise 0. Kafka can also send 2 (failed) and 3 (included).
    topology_description_status: Annotated[Int8, since(1)] = 0
    # minikafka's only assignor for streams groups is "sticky".
    assignor_name: Annotated[String | None, since(1), ignorable] = None


class Topology(Struct):
    epoch: Int32 = 0
    subtopologies: list[Subtopology] | None = None


class Subtopology(Struct):
    subtopology_id: String = ""
    source_topics: list[String] = FRESH
    repartition_sink_topics: list[String] = FRESH
    state_changelog_topics: list[TopicInfo] = FRESH
    repartition_source_topics: list[TopicInfo] = FRESH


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


class Member(Struct):
    member_id: String = ""
    member_epoch: Int32 = 0
    instance_id: String | None = None
    rack_id: String | None = None
    client_id: String = ""
    client_host: String = ""
    topology_epoch: Int32 = 0
    process_id: String = ""
    # The application's `application.server`, which the coordinator passes on to the other members.
    user_endpoint: Endpoint | None = None
    client_tags: list[KeyValue] = FRESH
    # These two lists repeat what the member last reported in a heartbeat.
    task_offsets: list[TaskOffset] = FRESH
    task_end_offsets: list[TaskOffset] = FRESH
    assignment: Assignment = FRESH
    target_assignment: Assignment = FRESH
    # minikafka never sets this.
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
    warmup_tasks: list[TaskIds] = FRESH


class TaskIds(Struct):
    subtopology_id: String = ""
    partitions: list[Int32] = FRESH
