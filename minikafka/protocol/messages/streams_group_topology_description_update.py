"""Schemas of the StreamsGroupTopologyDescriptionUpdate API (key 93), with which a member of a
streams group sends the graph of its processing nodes to the broker (KIP-1331).
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Message, String, Struct


class StreamsGroupTopologyDescriptionUpdateRequest(
    Message, api_key=93, versions=(0, 0), flexible=0
):
    group_id: String = ""
    member_id: String = ""
    topology_epoch: Int32 = 0
    topology_description: TopologyDescription = FRESH


class TopologyDescription(Struct):
    subtopologies: list[TopologyDescriptionSubtopology] = FRESH
    global_stores: list[TopologyDescriptionGlobalStore] = FRESH


class TopologyDescriptionSubtopology(Struct):
    subtopology_id: String = ""
    nodes: list[TopologyDescriptionNode] = FRESH


class TopologyDescriptionNode(Struct):
    name: String = ""
    # Sources have type 1, processors 2, and sinks 3.
    node_type: Int8 = 0
    source_topics: list[String] = FRESH
    sink_topic: String | None = None
    stores: list[String] = FRESH
    successors: list[String] = FRESH


class TopologyDescriptionGlobalStore(Struct):
    source: TopologyDescriptionNode = FRESH
    processor: TopologyDescriptionNode = FRESH


class StreamsGroupTopologyDescriptionUpdateResponse(
    Message, api_key=93, versions=(0, 0), flexible=0
):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
