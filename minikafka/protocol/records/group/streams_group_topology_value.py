"""The schema of the value of record type 23 in `__consumer_offsets`.

A record of this type stores a streams group's subtopologies and their topics.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int16, Int32, Message, String, Struct


class StreamsGroupTopologyValue(Message, api_key=23, versions=(0, 0), flexible=0):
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
    topic_configs: list[TopicConfig] = FRESH


class TopicConfig(Struct):
    key: String = ""
    value: String = ""


class CopartitionGroup(Struct):
    source_topics: list[Int16] = FRESH
    source_topic_regex: list[Int16] = FRESH
    repartition_source_topics: list[Int16] = FRESH
