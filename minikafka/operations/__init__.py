"""Cluster administration tasks that the commands, the doctor and the console share.

This package is built on the SDK, works with both minikafka and Apache Kafka, and prints nothing.
Queries take a `Survey`, which collects the data that is available within a few seconds and records
what is missing. Changes are planned first, so that the user can review them, and then applied.
"""

from minikafka.operations.cluster import Broker, ClusterOverview, cluster_overview, list_brokers
from minikafka.operations.errors import OperationError
from minikafka.operations.groups import GroupLag, PartitionProgress, group_lags, list_groups
from minikafka.operations.health import Health, cluster_health
from minikafka.operations.resets import (
    OffsetChange,
    ResetPlan,
    ResetTarget,
    ShiftBy,
    ToCurrent,
    ToOffset,
    ToOffsets,
    ToTime,
    apply_reset,
    plan_reset,
)
from minikafka.operations.sizes import TopicSize, log_dirs, topic_sizes
from minikafka.operations.survey import Gap, Survey
from minikafka.operations.topics import describe_topics, offsets_at, partitions_of

__all__ = [
    "Broker",
    "ClusterOverview",
    "Gap",
    "GroupLag",
    "Health",
    "OffsetChange",
    "OperationError",
    "PartitionProgress",
    "ResetPlan",
    "ResetTarget",
    "ShiftBy",
    "Survey",
    "ToCurrent",
    "ToOffset",
    "ToOffsets",
    "ToTime",
    "TopicSize",
    "apply_reset",
    "cluster_health",
    "cluster_overview",
    "describe_topics",
    "group_lags",
    "list_brokers",
    "list_groups",
    "log_dirs",
    "offsets_at",
    "partitions_of",
    "plan_reset",
    "topic_sizes",
]
