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
    # Each field below keeps the partition's current value if it has its default.
    isr: Annotated[list[Int32] | None, tag(0, 0)] = None
    # The default is -2, because -1 takes the partition offline.
    leader: Annotated[Int32, tag(1, 0)] = -2
    replicas: Annotated[list[Int32] | None, tag(2, 0)] = None
    removing_replicas: Annotated[list[Int32] | None, tag(3, 0)] = None
    adding_replicas: Annotated[list[Int32] | None, tag(4, 0)] = None
    # An unclean election sets this to 1, until the new leader reports 0.
    leader_recovery_state: Annotated[Int8, tag(5, 0)] = -1
    # The directory ids are in the order of the replicas.
    directories: Annotated[list[Uuid] | None, tag(8, 1)] = None
    eligible_leader_replicas: Annotated[list[Int32] | None, tag(6, 2)] = None
    last_known_elr: Annotated[list[Int32] | None, tag(7, 2)] = None
