"""The schema of the value of record type 1 in `__share_group_state`.

A record of this type stores a change to a share partition's state since its last snapshot.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Int64, Message, Struct, tag


class ShareUpdateValue(Message, api_key=1, versions=(0, 0), flexible=0):
    snapshot_epoch: Int32 = 0
    leader_epoch: Int32 = 0
    # -1 keeps the stored offset.
    start_offset: Int64 = 0
    # The group's lag leaves out this many records, which are finished although `start_offset` has
    # not passed them. -1 means unknown.
    delivery_complete_count: Annotated[Int32, tag(0, 0)] = -1
    state_batches: list[StateBatch] = FRESH


class StateBatch(Struct):
    first_offset: Int64 = 0
    last_offset: Int64 = 0
    # A `RecordState`: AVAILABLE (0), ACKNOWLEDGED (2), ARCHIVING (3) or ARCHIVED (4).
    delivery_state: Int8 = 0
    delivery_count: Int16 = 0
