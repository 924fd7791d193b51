"""Schemas of the DescribeLogDirs API (key 35), which returns a broker's log directories with their
disk space and replicas.

- Version 3 adds a top-level `error_code`.
- Version 4 adds `total_bytes` and `usable_bytes`.
- Version 5 adds `is_cordoned`.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    ignorable,
    since,
    tag,
)


class DescribeLogDirsRequest(Message, api_key=35, versions=(1, 5), flexible=2):
    topics: list[DescribableLogDirTopic] | None = FRESH


class DescribableLogDirTopic(Struct):
    topic: String = ""
    partitions: list[Int32] = FRESH


class DescribeLogDirsResponse(Message, api_key=35, versions=(1, 5), flexible=2):
    throttle_time_ms: Int32 = 0
    error_code: Annotated[Int16, since(3), ignorable] = 0
    results: list[DescribeLogDirsResult] = FRESH


class DescribeLogDirsResult(Struct):
    error_code: Int16 = 0
    log_dir: String = ""
    topics: list[DescribeLogDirsTopic] = FRESH
    total_bytes: Annotated[Int64, since(4), ignorable] = -1
    usable_bytes: Annotated[Int64, since(4), ignorable] = -1
    is_cordoned: Annotated[Bool, since(5), ignorable] = False
    # Only minikafka has this field. A closed log is not in `topics`, where it would look empty.
    # See docs/design/replication.md#failed-replicas.
    failed_topics: Annotated[list[DescribeLogDirsFailedTopic], tag(7906, 2), ignorable] = FRESH


class DescribeLogDirsFailedTopic(Struct):
    name: String = ""
    partitions: list[Int32] = FRESH


class DescribeLogDirsTopic(Struct):
    name: String = ""
    partitions: list[DescribeLogDirsPartition] = FRESH


class DescribeLogDirsPartition(Struct):
    partition_index: Int32 = 0
    partition_size: Int64 = 0
    # The number of offsets that the replica lacks up to the high watermark. A copy in progress
    # counts up to the end of its source instead.
    offset_lag: Int64 = 0
    # This marks a copy in progress, as during a move between log directories.
    is_future_key: Bool = False
    # Only minikafka has these fields, and sends them only for a replica with a fault.
    # See docs/design/replication.md#stepping-aside.
    repair_state: Annotated[String, tag(7900, 2), ignorable] = ""
    compaction_error: Annotated[String, tag(7901, 2), ignorable] = ""
    lost_offsets: Annotated[String, tag(7902, 2), ignorable] = ""
    first_remaining_offset: Annotated[Int64, tag(7903, 2), ignorable] = -1
    # Only minikafka has these fields too, and sends them only for a partition without a leader.
    log_end_offset: Annotated[Int64, tag(7904, 2), ignorable] = -1
    last_epoch: Annotated[Int32, tag(7905, 2), ignorable] = -1
