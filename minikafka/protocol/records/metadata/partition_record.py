"""The schema of metadata record type 3, which creates a partition with its replicas and leader.

- Version 1 adds the replicas' log directories (KIP-858).
- Version 2 adds the eligible leader replicas and `last_known_elr` (KIP-966).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, ZERO_UUID, Int8, Int32, Message, Uuid, since, tag


class PartitionRecord(Message, api_key=3, versions=(0, 2), flexible=0):
    partition_id: Int32 = -1
    topic_id: Uuid = ZERO_UUID
    replicas: list[Int32] = FRESH
    isr: list[Int32] = FRESH
    removing_replicas: list[Int32] = FRESH
    adding_replicas: list[Int32] = FRESH
    # This is -1 while the partition is offline.
    leader: Int32 = -1
    # An unclean election sets this to 1, until the new leader reports 0.
    leader_recovery_state: Annotated[Int8, tag(0, 0)] = 0
    leader_epoch: Int32 = -1
    # Replaying a PartitionChangeRecord adds 1. The controller detects stale AlterPartition requests
    # by it.
    partition_epoch: Int32 = -1
    directories: Annotated[list[Uuid], since(1)] = FRESH
    eligible_leader_replicas: Annotated[list[Int32] | None, tag(1, 2)] = None
    last_known_elr: Annotated[list[Int32] | None, tag(2, 2)] = None
