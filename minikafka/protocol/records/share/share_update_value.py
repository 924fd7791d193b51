"""The schema of the value of record type 1 in `__share_group_state`.

A record of this type stores a change to a share partition's state since its last snapshot.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Int64, Message, Struct, tag


class ShareUpdateValue(Message, api_key=1, versions=(0, 0), flexible=0):
    snapshot_epoch: Int32 = 0
    leader_epoch: Int32 = 0
    # The share-partition start offset, or -1 if the start offset is not being updated.
    start_offset: Int64 = 0
    # The number of offsets greater than or equal to share-partition start offset for which delivery
    # has been completed.
    delivery_complete_count: Annotated[Int32, tag(0, 0)] = -1
    state_batches: list[StateBatch] = FRESH


class StateBatch(Struct):
    first_offset: Int64 = 0
    last_offset: Int64 = 0
    # The delivery state: 0 is available, 2 is acknowledged, and 4 is archived.
    delivery_state: Int8 = 0
    delivery_count: Int16 = 0
