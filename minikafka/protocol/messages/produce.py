"""Schemas of the Produce API (key 0), which appends record batches to partitions.

- Version 3 accepts only batches with magic 2, and adds `transactional_id` to authorize
  transactional batches.
- Version 4 can return KAFKA_STORAGE_ERROR.
- Version 5 returns `log_start_offset`.
- Version 7 supports batches that are compressed with zstd (KIP-110).
- Version 8 identifies rejected records in `record_errors` and `error_message` (KIP-467).
- Version 10 redirects the producer with `current_leader` and `node_endpoints` (KIP-951).
- Version 11 can return TRANSACTION_ABORTABLE (KIP-890).
- Version 12 adds the partitions to the producer's transaction implicitly (KIP-890 part 2).
- Version 13 identifies topics by id (KIP-516) and can return UNKNOWN_TOPIC_ID.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Int16,
    Int32,
    Int64,
    Message,
    Records,
    String,
    Struct,
    Uuid,
    ignorable,
    never_null,
    since,
    tag,
    until,
)


class ProduceRequest(Message, api_key=0, versions=(3, 13), flexible=9):
    # Only transactional producers set this.
    transactional_id: String | None = None
    # The leader responds after its own append with 1, after the whole ISR has the batch with -1,
    # and not at all with 0.
    acks: Int16 = 0
    timeout_ms: Int32 = 0
    topic_data: list[TopicProduceData] = FRESH


class TopicProduceData(Struct):
    name: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partition_data: list[PartitionProduceData] = FRESH


class PartitionProduceData(Struct):
    index: Int32 = 0
    records: Records | None = None


class ProduceResponse(Message, api_key=0, versions=(3, 13), flexible=9):
    responses: list[TopicProduceResponse] = FRESH
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    # The addresses for each `current_leader`, which save the client a Metadata request.
    node_endpoints: Annotated[list[NodeEndpoint], tag(0, 10)] = FRESH


class TopicProduceResponse(Struct):
    name: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partition_responses: list[PartitionProduceResponse] = FRESH


class PartitionProduceResponse(Struct):
    index: Int32 = 0
    error_code: Int16 = 0
    base_offset: Int64 = 0
    # This replaces the records' timestamps, unless it is -1, as for topics with CreateTime.
    log_append_time_ms: Annotated[Int64, ignorable] = -1
    log_start_offset: Annotated[Int64, since(5), ignorable] = -1
    record_errors: Annotated[list[BatchIndexAndErrorMessage], since(8), ignorable] = FRESH
    error_message: Annotated[String | None, since(8), ignorable] = None
    # A broker that does not lead the partition redirects the producer with this.
    current_leader: Annotated[LeaderIdAndEpoch | None, tag(0, 10), never_null] = None


class BatchIndexAndErrorMessage(Struct):
    batch_index: Int32 = 0
    batch_index_error_message: String | None = None


class LeaderIdAndEpoch(Struct):
    # A node that knows of no leader sends -1.
    leader_id: Int32 = -1
    leader_epoch: Int32 = -1


class NodeEndpoint(Struct):
    node_id: Int32 = 0
    host: String = ""
    port: Int32 = 0
    # The node's `broker.rack`, if it is set.
    rack: String | None = None
