"""What operators ask of a cluster and do to it, for the commands, the doctor and the console.

This room is a client on the SDK, of minikafka and of Apache Kafka alike, and prints nothing.
Questions take a `Survey`, which gets what it can within seconds and names the rest. A change is
planned first, so that it can be looked at, and then applied.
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
