"""The schema of the value of record type 3 in `__consumer_offsets`.

A record of this type stores a consumer group's epoch.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import Int32, Int64, Message, tag


class ConsumerGroupMetadataValue(Message, api_key=3, versions=(0, 0), flexible=0):
    epoch: Int32 = 0
    metadata_hash: Annotated[Int64, tag(0, 0)] = 0
