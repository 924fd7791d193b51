"""The schema of metadata record type 5, which changes some fields of a partition.

- Version 1 adds the replicas' log directories (KIP-858).
- Version 2 adds the eligible leader replicas and `last_known_elr` (KIP-966).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import ZERO_UUID, Int8, Int32, Message, Uuid, tag


class PartitionChangeRecord(Message, api_key=5, versions=(0, 2), flexible=0):
    partition_id: Int32 = -1
    topic_id: Uuid = ZERO_UUID
    # The new in-sync replicas, or null if unchanged.
    isr: Annotated[list[Int32] | None, tag(0, 0)] = None
    # The new leader, -1 if there is no leader, or -2 if the leader is unchanged.
    leader: Annotated[Int32, tag(1, 0)] = -2
    # The new replicas, or null if unchanged.
    replicas: Annotated[list[Int32] | None, tag(2, 0)] = None
    # The new removing replicas, or null if unchanged.
    removing_replicas: Annotated[list[Int32] | None, tag(3, 0)] = None
    # The new adding replicas, or null if unchanged.
    adding_replicas: Annotated[list[Int32] | None, tag(4, 0)] = None
    # 1 while the leader recovers from an unclean election, 0 otherwise, or -1 if unchanged.
    leader_recovery_state: Annotated[Int8, tag(5, 0)] = -1
    # The new log directory for each replica, or null if unchanged.
    directories: Annotated[list[Uuid] | None, tag(8, 1)] = None
    # The new eligible leader replicas, or null if unchanged.
    eligible_leader_replicas: Annotated[list[Int32] | None, tag(6, 2)] = None
    # The last known eligible leader replicas, or null if unchanged.
    last_known_elr: Annotated[list[Int32] | None, tag(7, 2)] = None
