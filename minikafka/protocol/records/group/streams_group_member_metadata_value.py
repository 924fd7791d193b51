"""The schema of the value of record type 19 in `__consumer_offsets`.

A record of this type stores a streams group member's identity and process id.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int32, Message, String, Struct, Uint16


class StreamsGroupMemberMetadataValue(Message, api_key=19, versions=(0, 0), flexible=0):
    instance_id: String | None = ""
    rack_id: String | None = ""
    client_id: String = ""
    client_host: String = ""
    rebalance_timeout_ms: Int32 = -1
    topology_epoch: Int32 = 0
    process_id: String = ""
    # The application's `application.server`, which the coordinator passes on to the other members.
    user_endpoint: Endpoint | None = None
    client_tags: list[KeyValue] = FRESH


class Endpoint(Struct):
    host: String = ""
    port: Uint16 = 0


class KeyValue(Struct):
    key: String = ""
    value: String = ""
