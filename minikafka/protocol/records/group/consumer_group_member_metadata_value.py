"""The schema of the value of record type 5 in `__consumer_offsets`.

A record of this type stores a consumer group member's identity and subscription.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Bytes, Int32, Message, String, Struct, tag


class ConsumerGroupMemberMetadataValue(Message, api_key=5, versions=(0, 0), flexible=0):
    instance_id: String | None = ""
    rack_id: String | None = ""
    client_id: String = ""
    client_host: String = ""
    subscribed_topic_names: list[String] = FRESH
    subscribed_topic_regex: String | None = ""
    rebalance_timeout_ms: Int32 = -1
    # The member's vote among `group.consumer.assignors`.
    server_assignor: String | None = ""
    # Only a member that joined with JoinGroup has this.
    classic_member_metadata: Annotated[ClassicMemberMetadata | None, tag(0, 0)] = FRESH


class ClassicMemberMetadata(Struct):
    session_timeout_ms: Int32 = 0
    supported_protocols: list[ClassicProtocol] = FRESH


class ClassicProtocol(Struct):
    name: String = ""
    metadata: Bytes = b""
