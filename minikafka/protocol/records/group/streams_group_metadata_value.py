"""The schema of the value of record type 17 in `__consumer_offsets`.

A record of this type stores a streams group's epoch and metadata hash.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int32, Int64, Message, String, Struct, tag


class StreamsGroupMetadataValue(Message, api_key=17, versions=(0, 0), flexible=0):
    epoch: Int32 = 0
    metadata_hash: Int64 = 0
    # While this is -1, as when topics are missing, the group is not ready.
    validated_topology_epoch: Annotated[Int32, tag(0, 0)] = -1
    last_assignment_configs: Annotated[list[LastAssignmentConfig] | None, tag(1, 0)] = FRESH
    # These two fields belong to Kafka's plugin for topology descriptions (KIP-1331), which
    # minikafka lacks.
    stored_description_topology_epoch: Annotated[Int32, tag(2, 0)] = -1
    failed_description_topology_epoch: Annotated[Int32, tag(3, 0)] = -1


class LastAssignmentConfig(Struct):
    key: String = ""
    value: String = ""
