"""The schema of the value of record type 17 in `__consumer_offsets`.

A record of this type stores a streams group's epoch and metadata hash.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int32, Int64, Message, String, Struct, tag


class StreamsGroupMetadataValue(Message, api_key=17, versions=(0, 0), flexible=0):
    epoch: Int32 = 0
    metadata_hash: Int64 = 0
    # The topology epoch whose topics are validated to be present in a valid configuration in the
    # metadata.
    validated_topology_epoch: Annotated[Int32, tag(0, 0)] = -1
    last_assignment_configs: Annotated[list[LastAssignmentConfig] | None, tag(1, 0)] = FRESH
    # The topology epochs of the descriptions that Kafka's plugin has stored and has rejected
    # (KIP-1331).
    stored_description_topology_epoch: Annotated[Int32, tag(2, 0)] = -1
    failed_description_topology_epoch: Annotated[Int32, tag(3, 0)] = -1


class LastAssignmentConfig(Struct):
    key: String = ""
    value: String = ""
