"""The schema of the key of record type 15 in `__consumer_offsets`.

A record of this type stores the partitions whose share state is being initialized, is initialized
or is being deleted.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ShareGroupStatePartitionMetadataKey(Message, api_key=15, versions=(0, 0)):
    group_id: String = ""
