"""Schemas of the AlterPartition API (key 56), which a partition leader uses to have the controller
change the ISR (KIP-497).

- Version 2 identifies topics by id instead of by name (KIP-841).
- Version 3 replaces `new_isr` with a list that includes broker epochs (KIP-903).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Int8,
    Int16,
    Int32,
    Int64,
    Message,
    Struct,
    Uuid,
    ignorable,
    since,
    until,
)


class AlterPartitionRequest(Message, api_key=56, versions=(2, 3), flexible=0):
    broker_id: Int32 = 0
    broker_epoch: Int64 = -1
    topics: list[AlterPartitionRequestTopicData] = FRESH


class AlterPartitionRequestTopicData(Struct):
    topic_id: Annotated[Uuid, ignorable] = ZERO_UUID
    partitions: list[AlterPartitionRequestPartitionData] = FRESH


class AlterPartitionRequestPartitionData(Struct):
    partition_index: Int32 = 0
    leader_epoch: Int32 = 0
    new_isr: Annotated[list[Int32], until(2)] = FRESH
    new_isr_with_epochs: Annotated[list[BrokerState], since(3)] = FRESH
    # An unclean election sets this to 1, until the new leader reports 0.
    leader_recovery_state: Int8 = 0
    # The controller rejects the change if the partition has moved past this epoch.
    partition_epoch: Int32 = 0


class BrokerState(Struct):
    broker_id: Int32 = 0
    # This keeps a broker out of the ISR if it has restarted since it caught up. -1 skips the check.
    broker_epoch: Int64 = -1


class AlterPartitionResponse(Message, api_key=56, versions=(2, 3), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    topics: list[AlterPartitionResponseTopicData] = FRESH


class AlterPartitionResponseTopicData(Struct):
    topic_id: Annotated[Uuid, ignorable] = ZERO_UUID
    partitions: list[AlterPartitionResponsePartitionData] = FRESH


class AlterPartitionResponsePartitionData(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0
    isr: list[Int32] = FRESH
    # An unclean election sets this to 1, until the new leader reports 0.
    leader_recovery_state: Annotated[Int8, ignorable] = 0
    # The leader sends this epoch with its next change.
    partition_epoch: Int32 = 0
