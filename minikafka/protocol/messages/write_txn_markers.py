"""Schemas of the WriteTxnMarkers API (key 27), which a transaction coordinator uses to write commit
or abort markers to partitions.

Version 2 adds each marker's `transaction_version` (KIP-1228).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Int8,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    ignorable,
    since,
)


class WriteTxnMarkersRequest(Message, api_key=27, versions=(1, 2), flexible=1):
    markers: list[WritableTxnMarker] = FRESH


class WritableTxnMarker(Struct):
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    # False means abort.
    transaction_result: Bool = False
    topics: list[WritableTxnMarkerTopic] = FRESH
    # The leader epoch of the coordinator's partition of `__transaction_state`. It fences the
    # markers of a former coordinator.
    coordinator_epoch: Int32 = 0
    transaction_version: Annotated[Int8, since(2), ignorable] = 0


class WritableTxnMarkerTopic(Struct):
    name: String = ""
    partition_indexes: list[Int32] = FRESH


class WriteTxnMarkersResponse(Message, api_key=27, versions=(1, 2), flexible=1):
    markers: list[WritableTxnMarkerResult] = FRESH


class WritableTxnMarkerResult(Struct):
    producer_id: Int64 = 0
    topics: list[WritableTxnMarkerTopicResult] = FRESH


class WritableTxnMarkerTopicResult(Struct):
    name: String = ""
    partitions: list[WritableTxnMarkerPartitionResult] = FRESH


class WritableTxnMarkerPartitionResult(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
